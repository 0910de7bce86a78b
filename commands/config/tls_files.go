package config

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"

	"etcdops/commands/console"
	"etcdops/discover/datadir"
	"etcdops/discover/prose"
	"etcdops/discover/userfile"
)

// readPEM returns the DER content of the PEM blocks of one type in a setting's file.
func (c *Config) readPEM(ctx context.Context, file *string, kind userfile.Kind, logger *slog.Logger) ([][]byte, error) {
	content, err := c.readTLSFile(ctx, file, kind)
	if err != nil {
		return nil, c.unusable(file, err)
	}
	blocks, err := userfile.PEM(*file, content, kind)
	switch {
	case err != nil:
		return nil, c.unusable(file, err)
	case blocks.Skipped > 0 && kind == userfile.RevocationList: // revoked clients would be accepted
		return nil, c.unusable(file, fmt.Errorf("a part of %s is damaged, or in another format than the rest%s", *file, blocks.Line))
	case blocks.Skipped > 0:
		c.warnSkipped(file, blocks.Skipped, blocks.Line, logger)
	}
	return blocks.DER, nil
}

// warnSkipped logs parts of a file that can't be read. They aren't an error, because bundles of CAs often have some.
func (c *Config) warnSkipped(file *string, count int, line string, logger *slog.Logger) {
	logger.Warn("parts of a file can't be read, and are skipped", "setting", c.Where(file), "file", *file, "parts", count,
		"hint", prose.F("check the file%s with: `openssl storeutl -noout %s`", line, console.Quote(*file)))
}

// unusable returns the error for a file that can't be read, or that doesn't contain what its setting needs.
func (c *Config) unusable(file *string, err error) error {
	if content, ok := errors.AsType[*prose.Problem](err); ok {
		return c.Bad(file, content.Hint, "%w", err)
	}
	path, _ := filepath.Abs(*file) // a service may have another working directory than the user's shell
	hint := prose.F("check the path and the permissions with: `ls -l %s`", console.Quote(path))
	beside := filepath.Join(filepath.Dir(c.File()), *file)
	switch {
	case !errors.As(err, new(*fs.PathError)):
		hint = prose.F("check with: `openssl storeutl -noout %s`", console.Quote(*file))
	case errors.Is(err, fs.ErrPermission):
		hint = prose.F("user %s must be able to read it, for example through its group; %s", datadir.UserName(os.Geteuid()), hint)
	case errors.Is(err, fs.ErrNotExist) && !filepath.IsAbs(*file) && datadir.Exists(beside):
		hint = prose.F("a proxy reads relative paths from the current directory: start it in %s, or use the path %s", filepath.Dir(c.File()), beside)
	}
	return c.BadFile(file, hint, "%w", err)
}

// loadPair loads a certificate with its key. It returns nil if none is set.
func (c *Config) loadPair(ctx context.Context, f tlsFiles, use x509.ExtKeyUsage, logger *slog.Logger) (*tls.Certificate, error) {
	cert, key := *f.cert, *f.key
	if cert == "" {
		return nil, nil
	}
	chain, err := c.readPEM(ctx, f.cert, userfile.Certificate, logger)
	if err != nil {
		return nil, err
	}
	keys, err := c.readPEM(ctx, f.key, userfile.Key, logger)
	if err != nil {
		return nil, err
	}
	pair, bad := userfile.KeyPair(cert, key, encodePEM(userfile.Certificate, chain), encodePEM(userfile.Key, keys))
	if bad != nil {
		return nil, c.BadFile(f.cert, bad.Hint, "%w", bad)
	}
	if !f.isServers && !userfile.IsUsableFor(pair.Leaf, use) {
		return nil, c.BadFile(f.cert, prose.F("create a certificate with the extended key usage %s", use.String()), "%s doesn't have the extended key usage %s", cert, use)
	}
	return pair, nil
}

func encodePEM(kind userfile.Kind, parts [][]byte) []byte {
	var text bytes.Buffer
	for _, der := range parts {
		_ = pem.Encode(&text, &pem.Block{Type: string(kind), Bytes: der}) // writing to a bytes.Buffer never fails
	}
	return text.Bytes()
}

// loadCA loads the trusted certificates. It returns nil for the system's CAs.
func (c *Config) loadCA(ctx context.Context, file *string, logger *slog.Logger) (*x509.CertPool, error) {
	certs, err := c.readCAs(ctx, file, logger)
	if len(certs) == 0 {
		return nil, err
	}
	return userfile.CertPool(certs), nil
}

// readCAs returns the certificates in a file, or none if the setting is empty.
func (c *Config) readCAs(ctx context.Context, file *string, logger *slog.Logger) (certs []*x509.Certificate, _ error) {
	if *file == "" {
		return nil, nil
	}
	parts, err := c.readPEM(ctx, file, userfile.Certificate, logger)
	if err != nil {
		return nil, err
	}
	for _, der := range parts {
		var cert *x509.Certificate
		if cert, err = x509.ParseCertificate(der); err == nil {
			certs = append(certs, cert)
		}
	}
	switch {
	case len(certs) == 0:
		return nil, c.unusable(file, fmt.Errorf("%s: %s", *file, userfile.PlainError(err)))
	case len(certs) < len(parts):
		c.warnSkipped(file, len(parts)-len(certs), "", logger)
	}
	return certs, nil
}

// revoked contains the revocation lists of a file.
type revoked []revocationList

type revocationList struct {
	issuer  string
	serials map[string]bool
}

// loadRevoked loads --client-crl-file.
func (c *Config) loadRevoked(ctx context.Context, logger *slog.Logger) (all revoked, _ error) {
	file := &c.ClientCRLFile
	if *file == "" {
		return nil, nil
	}
	parts, err := c.readPEM(ctx, file, userfile.RevocationList, logger)
	if err != nil {
		return nil, err
	}
	for _, der := range parts {
		list, err := x509.ParseRevocationList(der)
		if err != nil {
			return nil, c.unusable(file, fmt.Errorf("%s: %s", *file, userfile.PlainError(err)))
		}
		serials := map[string]bool{}
		for _, entry := range list.RevokedCertificateEntries {
			serials[entry.SerialNumber.String()] = true
		}
		all = append(all, revocationList{list.Issuer.String(), serials})
	}
	return all, nil
}

// contains reports whether a client's certificate is revoked, or one of the CAs that follow it in the chain. If there is
// only one list, the issuer of the client's certificate doesn't matter, as in etcd.
func (r revoked) contains(chain []*x509.Certificate) bool {
	for i, cert := range chain {
		for _, list := range r {
			if list.serials[cert.SerialNumber.String()] && ((i == 0 && len(r) == 1) || list.issuer == cert.Issuer.String()) {
				return true
			}
		}
	}
	return false
}
