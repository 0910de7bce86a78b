package userfile

import (
	"bytes"
	"cmp"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"etcdops/discover/prose"
)

// Kind is what a setting expects in a TLS file. It is the end of the type of a PEM block.
type Kind string

// The kinds.
const (
	Certificate    Kind = "CERTIFICATE"
	Key            Kind = "PRIVATE KEY"
	RevocationList Kind = "X509 CRL"
)

// matches reports whether a block is of this kind. Keys have several types.
func (k Kind) matches(block *pem.Block) bool {
	return block.Type == string(k) || (k == Key && strings.HasSuffix(block.Type, " "+string(Key)))
}

// Blocks are the parts of a TLS file that are of one kind.
type Blocks struct {
	DER     [][]byte
	Skipped int // parts that are damaged, or in a form that Go can't read

	// Line cites the first of the skipped parts, for the end of a message.
	Line string
}

// PEM returns the parts of one kind in a file's content. Beyond what Decode does, it accepts indented lines, files that
// were joined without a line break, and revocation lists in DER. If there is no such part and the file is complete, the
// error is a *prose.Problem. After any other error, the file may be incomplete.
func PEM(path string, content []byte, kind Kind) (Blocks, error) {
	file := Decode(path, content)
	text := plainPEM(file.Text)
	blocks := decode([]byte(text))
	var found Blocks
	for _, block := range blocks {
		if kind.matches(block) && !isUnusableKey(block) {
			found.DER = append(found.DER, block.Bytes)
		}
	}

	for line := range strings.Lines(text) {
		if strings.HasPrefix(line, pemBegin) && strings.Contains(line, string(kind)+"-----") {
			found.Skipped++
		}
	}
	found.Skipped -= len(found.DER)

	isBinary := strings.ContainsAny(text, binaryBytes)
	if kind == RevocationList && len(blocks) == 0 {
		var rest []byte
		found.DER, rest = splitDER(content)
		isBinary = len(bytes.Trim(rest, "\x00\r\n ")) > 0
	}
	if isBinary {
		found.Skipped++
	}

	if found.Skipped > 0 || len(found.DER) == 0 {
		found.Line = file.Cite(unreadableLine(file, kind))
	}
	if len(found.DER) > 0 {
		return found, nil
	}

	hint := prose.F("use unencrypted PEM: the line %s%s-----, lines of base64, and the END line; convert DER or PKCS #12 with openssl", pemBegin, string(kind))
	message := fmt.Sprintf("there is no %s in %s%s", nouns[kind], path, found.Line)
	if inDER, _ := splitDER(content); len(inDER) > 0 || (len(blocks) > 0 && len(blocks) == strings.Count(text, pemBegin)) {
		return found, &prose.Problem{Message: message, Hint: hint}
	}
	return found, errors.New(message)
}

var (
	pemBlock   = regexp.MustCompile(`(?s)-----BEGIN .*?(-----END [A-Z0-9 ]*-{0,5}[^-\n]*|$)`)
	notASCII   = regexp.MustCompile(`[^\t -~]`)
	binaryPart = regexp.MustCompile("[" + binaryBytes + "]")
)

// unreadableLine returns the line that best shows why a file, or a part of it, can't be used.
func unreadableLine(file File, kind Kind) int {
	for _, at := range pemBlock.FindAllStringIndex(file.Text, maxBlocks) {
		if part := file.Text[at[0]:at[1]]; strings.Count(part, pemBegin) > 1 || len(decode([]byte(plainPEM(part)))) == 0 {
			begin := 1 + strings.Count(file.Text[:at[0]], "\n")
			return cmp.Or(File{Text: file.Text[:at[1]]}.Find(notASCII, begin), begin)
		}
	}
	return cmp.Or(file.Find(binaryPart, 1), file.Find(regexp.MustCompile(string(kind)+"-----"), 1), file.Find(pemBlock, 1))
}

const (
	pemBegin    = "-----BEGIN "
	binaryBytes = "\x00\x01\x02\x03" // DER has such bytes, and so has UTF-16 text that was appended to UTF-8
)

var nouns = map[Kind]string{Certificate: "PEM certificate", Key: "unencrypted PEM private key", RevocationList: "PEM revocation list"}

// plainPEM returns a text in the only form that encoding/pem reads.
func plainPEM(text string) string {
	var plain strings.Builder
	for line := range strings.Lines(strings.ReplaceAll(text, "-----"+pemBegin, "-----\n"+pemBegin)) {
		if line = strings.TrimSpace(line); line != "" {
			plain.WriteString(line)
			plain.WriteByte('\n')
		}
	}
	return plain.String()
}

func decode(text []byte) (blocks []*pem.Block) {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		blocks = append(blocks, block)
	}
	return blocks
}

// maxBlocks ends the search in a file that only happens to look like DER.
const maxBlocks = 10_000

// splitDER returns the ASN.1 sequences with which a content begins, and what follows them.
func splitDER(content []byte) (parts [][]byte, _ []byte) {
	for len(parts) < maxBlocks {
		var value asn1.RawValue
		rest, err := asn1.Unmarshal(content, &value)
		if err != nil || value.Tag != asn1.TagSequence || !value.IsCompound || value.Class != asn1.ClassUniversal {
			return parts, content
		}
		parts, content = append(parts, value.FullBytes), rest
	}
	return nil, content
}

// isUnusableKey reports whether a key is encrypted, or in the format of OpenSSH.
func isUnusableKey(block *pem.Block) bool {
	return block.Type == "ENCRYPTED PRIVATE KEY" || block.Type == "OPENSSH PRIVATE KEY" || strings.Contains(block.Headers["Proc-Type"], "ENCRYPTED")
}
