package certs

import (
	"crypto/x509"
	"encoding/pem"
	"errors"
	"os"
	"path/filepath"
	"time"
)

// WriteCompany fills a folder for gregor init --certificates, with a chain of three certificates for 127.0.0.1.
// ca.pem contains only the root, and issuer.pem the intermediate authority.
func WriteCompany(dir string) error {
	end := time.Now().AddDate(1, 0, 0)
	root, err := NewCAUntil("Company", nil, end)
	if err != nil {
		return err
	}
	issuer, err := NewCAUntil("Company's servers", root, end)
	if err != nil {
		return err
	}
	id, err := issuer.Issue("kafka", func(c *x509.Certificate) { c.NotBefore, c.NotAfter = time.Unix(0, 0), end })
	if err != nil {
		return err
	}
	key, err := x509.MarshalPKCS8PrivateKey(id.Key)
	write := func(name, kind string, blocks ...[]byte) error {
		var text []byte
		for _, der := range blocks {
			text = append(text, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})...)
		}
		return os.WriteFile(filepath.Join(dir, name), text, 0o600)
	}
	return errors.Join(err, os.MkdirAll(dir, 0o700),
		write("ca.pem", "CERTIFICATE", root.Cert.Raw),
		write("issuer.pem", "CERTIFICATE", issuer.Cert.Raw),
		write("127.0.0.1.crt", "CERTIFICATE", id.Cert.Raw, issuer.Cert.Raw),
		write("127.0.0.1.key", "PRIVATE KEY", key))
}
