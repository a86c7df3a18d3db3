package certs

import (
	"crypto/rand"
	"crypto/x509"
	"math/big"
	"os"
	"time"
)

// WriteRevocationList replaces a file with a list in DER that is valid from now on for the given time.
func (ca *CA) WriteRevocationList(path string, validity time.Duration, revoked ...*Identity) error {
	list := &x509.RevocationList{Number: big.NewInt(1), ThisUpdate: time.Now(), NextUpdate: time.Now().Add(validity)}
	for _, id := range revoked {
		entry := x509.RevocationListEntry{SerialNumber: id.Cert.SerialNumber, RevocationTime: time.Now()}
		list.RevokedCertificateEntries = append(list.RevokedCertificateEntries, entry)
	}
	der, err := x509.CreateRevocationList(rand.Reader, list, ca.Cert, ca.key)
	if err != nil {
		return err
	}
	if err := os.WriteFile(path+".new", der, 0o600); err != nil {
		return err
	}
	return os.Rename(path+".new", path)
}
