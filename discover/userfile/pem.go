package userfile

import (
	"bytes"
	"crypto/x509"
	"encoding/asn1"
	"encoding/pem"
	"fmt"
	"slices"
	"strings"

	"etcdops/discover/prose"
	"etcdops/discover/quote"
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
}

// PEM returns the parts of one kind in a file's content. Beyond what Text does, it accepts indented lines, files that
// were joined without a line break, and revocation lists in DER. If there is no such part and PEM can tell why, the
// error is a *prose.Problem. After any other error, the file may be incomplete.
func PEM(path string, content []byte, kind Kind) (Blocks, error) {
	text := plainPEM(content)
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

	if len(found.DER) > 0 {
		return found, nil
	}
	if problem, hint := explain(path, text, content, blocks, kind); problem != "" {
		return found, badContent(path, problem, hint)
	}
	return found, fmt.Errorf("there is no PEM %s in %s", nouns[kind], path)
}

const (
	pemBegin    = "-----BEGIN "
	binaryBytes = "\x00\x01\x02\x03" // DER has such bytes, and so has UTF-16 text that was appended to UTF-8
)

var nouns = map[Kind]string{Certificate: "certificate", Key: "private key", RevocationList: "revocation list"}

// plainPEM returns a text in the only form that encoding/pem reads.
func plainPEM(content []byte) string {
	var plain strings.Builder
	text := strings.ReplaceAll(Text(content), byteOrderMark, "")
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

func isEncrypted(block *pem.Block) bool {
	return block.Type == "ENCRYPTED PRIVATE KEY" || strings.Contains(block.Headers["Proc-Type"], "ENCRYPTED")
}

func isUnusableKey(block *pem.Block) bool { return isEncrypted(block) || block.Type == openSSHKey }

const openSSHKey = "OPENSSH PRIVATE KEY"

// explain says what a file is, if it has no usable block of a kind, and what to do. It returns "" if it doesn't know.
func explain(path, text string, content []byte, blocks []*pem.Block, kind Kind) (problem string, hint prose.Text) {
	has := func(kind string) bool {
		return slices.ContainsFunc(blocks, func(b *pem.Block) bool { return b.Type == kind })
	}
	files := strings.NewReplacer("FILE", quote.Shell(path), "NEW", quote.Shell(path+".pem"))
	run := func(advice prose.Text, command string) prose.Text {
		return prose.F("%s`%s`", advice, files.Replace(command))
	}

	switch first, _, _ := strings.Cut(strings.TrimSpace(text), "\n"); {
	case kind == Key && slices.ContainsFunc(blocks, isEncrypted):
		return "is encrypted with a passphrase", run("decrypt it, and use the new file: ", "openssl pkey -in FILE -out NEW")
	case kind == Key && has(openSSHKey):
		return "is a key in the format of OpenSSH", run("use the key that belongs to the certificate, or convert this one: ", "ssh-keygen -p -m PEM -f FILE")
	case kind == Certificate && has("TRUSTED CERTIFICATE"):
		return "has trust settings of OpenSSL", run(convert, "openssl x509 -in FILE -out NEW")
	case kind == Certificate && has("PKCS7"):
		return "is in the format PKCS #7", run(convert, "openssl pkcs7 -print_certs -in FILE -out NEW")
	case len(blocks) > 0 && !strings.Contains(text, string(kind)+"-----"):
		return fmt.Sprintf("contains no %s, but %q", nouns[kind], pemBegin[5:]+blocks[0].Type), prose.F("use the file with the line %s%s", pemBegin[5:], string(kind))
	case strings.HasPrefix(first, "LS0tLS1CRUdJTi"): // the first line of a PEM block
		return "is PEM that was encoded in base64 once more, as in a kubeconfig file", run(convert, "base64 -di FILE > NEW")
	case strings.Contains(first, pemBegin) && strings.Contains(first, `-----\n`):
		return `has \n instead of line breaks`, run(convert, `sed 's/\\r//g; s/\\n/\n/g; s/"//g' FILE > NEW`)
	case strings.HasPrefix(first, pemBegin) && strings.Contains(first, "-----END "):
		return "has lost its line breaks", run(convert, `sed -E 's/(-----[A-Z0-9 ]+-----) */\n\1\n/g' FILE > NEW`)
	}

	if parts, _ := splitDER(content); len(parts) > 0 {
		problem, command := explainDER(parts[0], kind)
		return problem, run(convert, command)
	}
	return "", ""
}

// explainDER names a binary format, and returns the command that converts it.
func explainDER(der []byte, kind Kind) (problem, command string) {
	var pkcs12 struct { // RFC 7292, section 4
		Version int
		Safe    struct{ Type asn1.ObjectIdentifier }
	}
	var pkcs7 struct{ Type asn1.ObjectIdentifier } // RFC 2315, section 7
	if _, err := asn1.Unmarshal(der, &pkcs12); err == nil && pkcs12.Version == 3 {
		return "is in the format PKCS #12, not PEM", "openssl pkcs12 -in FILE -out NEW " + map[bool]string{true: "-nocerts -nodes", false: "-nokeys"}[kind == Key]
	}
	if _, err := asn1.Unmarshal(der, &pkcs7); err == nil {
		return "is in the format PKCS #7 (DER), not PEM", "openssl pkcs7 -print_certs -inform DER -in FILE -out NEW"
	}
	if _, err := x509.ParseCertificate(der); err != nil && kind == Key {
		return "is in the format DER, not PEM", "openssl pkey -inform DER -in FILE -out NEW"
	}
	return "is in the format DER, not PEM", "openssl x509 -inform DER -in FILE -out NEW"
}
