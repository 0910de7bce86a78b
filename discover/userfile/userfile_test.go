package userfile

import (
	"bytes"
	"context"
	"encoding/pem"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/encoding/unicode/utf32"

	"etcdops/discover/prose"
)

func TestLimit(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	for size, isRefused := range map[Limit]bool{TextLimit: false, TextLimit + 1: true, 2 << 30: true} {
		if err := errors.Join(os.WriteFile(path, nil, 0o600), os.Truncate(path, int64(size))); err != nil {
			t.Fatal(err)
		}
		if content, err := Read(t.Context(), path, TextLimit); errors.As(err, new(*prose.Problem)) != isRefused || !isRefused && len(content) != int(size) {
			t.Errorf("%d bytes: got %d, %v", size, len(content), err)
		}
	}
}

func TestPipe(t *testing.T) {
	unused, path := filepath.Join(t.TempDir(), "unused"), filepath.Join(t.TempDir(), "pipe")
	if err := errors.Join(syscall.Mkfifo(unused, 0o600), syscall.Mkfifo(path, 0o600)); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	go cancel()
	if _, err := Read(ctx, unused, TextLimit); !errors.Is(err, context.Canceled) {
		t.Errorf("without a writer: got %v", err)
	}
	if _, err := ReadStored(path, TextLimit); !errors.As(err, new(*prose.Problem)) {
		t.Errorf("ReadStored: got %v", err)
	}
	go func() { _ = os.WriteFile(path, []byte("secret"), 0o600) }()
	for range 2 {
		if content, err := Read(t.Context(), path, TextLimit); err != nil || string(content) != "secret" {
			t.Errorf("got %q, %v", content, err)
		}
	}
}

// savedForms returns a text as different programs save it.
func savedForms(t *testing.T, text string) (forms [][]byte) {
	t.Helper()
	for _, e := range []encoding.Encoding{
		unicode.UTF8, unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM), unicode.UTF16(unicode.BigEndian, unicode.IgnoreBOM),
		utf32.UTF32(utf32.LittleEndian, utf32.IgnoreBOM), utf32.UTF32(utf32.BigEndian, utf32.IgnoreBOM),
	} {
		for _, mark := range []string{"", byteOrderMark} {
			for _, end := range []string{"\n", "\r\n", "\r"} {
				form, err := e.NewEncoder().Bytes([]byte(mark + strings.ReplaceAll(text, "\n", end)))
				if err != nil {
					t.Fatal(err)
				}
				forms = append(forms, form)
			}
		}
	}
	return forms
}

func TestText(t *testing.T) {
	for _, want := range []string{"", "x\n", "a pässword 🔑 \nsecond\n"} {
		for _, form := range savedForms(t, want) {
			if got := Text(form); got != want {
				t.Errorf("%q: got %q", form, got)
			}
		}
	}
	if latin1 := "p\xe4ss"; Text([]byte(latin1)) != latin1 {
		t.Error("a password that isn't UTF-8 has changed")
	}
}

func block(kind string, headers map[string]string) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: kind, Headers: headers, Bytes: bytes.Repeat([]byte{7}, 100)}))
}

func TestPEM(t *testing.T) {
	one := block("CERTIFICATE", nil)
	forms := savedForms(t, one+"subject=a\n"+block("EC PRIVATE KEY", nil)+one)
	for _, text := range []string{
		byteOrderMark + one + byteOrderMark + one, strings.TrimSpace(one) + one, strings.TrimSpace(one) + byteOrderMark + one,
		one + "  " + strings.ReplaceAll(one, "\n", " \n\t"), one + one + "#" + one,
	} {
		forms = append(forms, []byte(text))
	}
	for _, form := range forms {
		if got, err := PEM("f", form, Certificate); err != nil || len(got.DER) != 2 || got.Skipped != 0 {
			t.Errorf("%q: got %d, %d skipped, %v", form, len(got.DER), got.Skipped, err)
		}
		etcdReads := 0
		for _, b := range decode(form) {
			etcdReads += strings.Count(b.Type, "CERTIFICATE")
		}
		if err := checkForEtcd("f", form); (err == nil) != (etcdReads == 2) {
			t.Errorf("%q: etcd reads %d certificates, and got %v", form, etcdReads, err)
		}
	}
}

// testdata/long/files-converted.txtar runs the commands in the hints, with real files.
func TestPEMNamesTheCause(t *testing.T) {
	one := block("CERTIFICATE", nil)
	for _, test := range []struct {
		content string
		kind    Kind
		want    string
	}{
		{block("ENCRYPTED PRIVATE KEY", nil), Key, "encrypted"},
		{block("EC PARAMETERS", nil) + block("EC PRIVATE KEY", map[string]string{"Proc-Type": "4,ENCRYPTED"}), Key, "encrypted"},
		{block("OPENSSH PRIVATE KEY", nil), Key, "OpenSSH"},
		{block("PUBLIC KEY", nil), Key, "PUBLIC KEY"},
		{block("CERTIFICATE REQUEST", nil), Certificate, "REQUEST"},
		{block("TRUSTED CERTIFICATE", nil), Certificate, "trust settings"},
		{"\x30\x03\x02\x01\x01", Certificate, "DER"},
		{strings.ReplaceAll(one, "\n", " "), Certificate, "line breaks"},
		{strings.ReplaceAll(one, "\n", `\n`), Certificate, `\n instead`},
		{"", Certificate, ""},
		{one[:80], Certificate, ""}, // the file may still be being written
	} {
		_, err := PEM("f", []byte(test.content), test.kind)
		if err == nil || errors.As(err, new(*prose.Problem)) != (test.want != "") || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%q: got %v, want %s", test.content, err, test.want)
		}
	}
}
