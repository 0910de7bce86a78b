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
	for e, marks := range map[encoding.Encoding][]string{
		unicode.UTF8: {"", byteOrderMark},
		unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM): {byteOrderMark},
		unicode.UTF16(unicode.BigEndian, unicode.IgnoreBOM):    {byteOrderMark},
	} {
		for _, mark := range marks {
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

func TestDecode(t *testing.T) {
	for _, want := range []string{"", "x\n", "a pässword 🔑 \nsecond\n"} {
		for _, form := range savedForms(t, want) {
			if got := Decode("f", form).Text; got != want || Undecoded.MatchString(got) {
				t.Errorf("%q: got %q", form, got)
			}
		}
	}
	for name, content := range map[string]string{
		"Latin-1": "p\xe4ss", "Latin-1 after a mark": byteOrderMark + "p\xe4ss", "UTF-16 without a mark": "a\x00b\x00",
		"half a surrogate pair": "\xff\xfe\x00\xd8a\x00", "half a character": "\xff\xfea\x00b", "Ctrl-Z": "a\x1a",
		"UTF-32LE": "\xff\xfe\x00\x00a\x00\x00\x00", "UTF-32BE": "\x00\x00\xfe\xff\x00\x00\x00a",
	} {
		if got := Decode("f", []byte(content)).Text; !Undecoded.MatchString(got) {
			t.Errorf("%s passes as %q", name, got)
		}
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

func TestPEMErrors(t *testing.T) {
	one, key := block("CERTIFICATE", nil), block("PRIVATE KEY", nil)
	for _, test := range []struct {
		content    string
		kind       Kind
		isComplete bool // otherwise, the file may still be being written
		end        string
	}{
		{block("ENCRYPTED PRIVATE KEY", nil), Key, true, `(line 1: "-----BEGIN ENCRYPTED PRIVATE KEY-----")`},
		{block("EC PARAMETERS", nil) + block("EC PRIVATE KEY", map[string]string{"Proc-Type": "4,ENCRYPTED"}), Key, true, `(line 6: "-----BEGIN EC PRIVATE KEY-----")`},
		{block("OPENSSH PRIVATE KEY", nil), Key, true, `OPENSSH PRIVATE KEY-----")`},
		{"# a\n" + key, Certificate, true, `(line 2: "-----BEGIN PRIVATE KEY-----")`},
		{block("TRUSTED CERTIFICATE", nil), Certificate, true, `TRUSTED CERTIFICATE-----")`},
		{"\x30\x03\x02\x01\x01", Certificate, true, `(line 1: "***\x03\x02\x01\x01")`},
		{strings.ReplaceAll(key, "\n", " "), Key, false, `(line 1: "-----BEGIN PRIVATE KEY-----***")`},
		{key[:100] + "\xe4" + key[100:], Key, false, `(line 3: "***")`},
		{one[:100] + "\u200b" + one[100:], Certificate, false, `(line 3: "***\u200b***")`},
		{one[:80], Certificate, false, `(line 1: "-----BEGIN CERTIFICATE-----")`},
		{"", Certificate, false, " in f"},
	} {
		_, err := PEM("f", []byte(test.content), test.kind)
		if err == nil || errors.As(err, new(*prose.Problem)) != test.isComplete || !strings.HasSuffix(err.Error(), test.end) {
			t.Errorf("%q: got %v, want %s", test.content, err, test.end)
		}
	}
	if got, err := PEM("f", []byte("# K\xf6ln\n"+one+one[:80]+"\n"+one), Certificate); err != nil || got.Skipped != 1 || !strings.Contains(got.Line, "line 7:") {
		t.Errorf("a bundle: got %d skipped%s, %v", got.Skipped, got.Line, err)
	}
}
