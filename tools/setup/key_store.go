package setup

import (
	"crypto"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/internal/textfile"
	"github.com/gregorbroker/gregor/protocol/security/tlsconfig"
)

// keyStore is the content of PEM files.
type keyStore struct {
	key   crypto.Signer       // may be nil
	chain []*x509.Certificate // the key's certificate first
}

// readKeyStore accepts the blocks in any order, and in the encodings that common tools write.
func readKeyStore(files ...string) (keyStore, error) {
	var s keyStore
	for _, file := range files {
		text, err := textfile.ReadFile(file)
		if err != nil {
			return s, err
		}
		if err := s.addPEM(file, text); err != nil {
			return s, err
		}
	}
	if i := slices.IndexFunc(s.chain, s.hasKeyOf); i > 0 {
		s.chain[0], s.chain[i] = s.chain[i], s.chain[0]
	}
	return s, nil
}

func (s *keyStore) addPEM(origin string, text []byte) error {
	block, rest := pem.Decode(text)
	if block == nil {
		return fmt.Errorf("%s is not a PEM file: convert it with openssl", origin)
	}
	for ; block != nil; block, rest = pem.Decode(rest) {
		if err := s.add(block); err != nil {
			return fmt.Errorf("%s: %w", origin, err)
		}
	}
	return nil
}

func (s *keyStore) add(block *pem.Block) error {
	if strings.Contains(block.Type+block.Headers["Proc-Type"], "ENCRYPTED") {
		return errors.New("the key has a password: remove it with openssl pkey")
	}
	switch block.Type {
	case "CERTIFICATE":
		certificate, err := x509.ParseCertificate(block.Bytes)
		if err == nil && !slices.ContainsFunc(s.chain, certificate.Equal) {
			s.chain = append(s.chain, certificate)
		}
		return err
	case "PRIVATE KEY", "RSA PRIVATE KEY", "EC PRIVATE KEY":
		key, err := tlsconfig.ParsePrivateKey(string(pem.EncodeToMemory(block)), "")
		s.key, _ = key.(crypto.Signer)
		return err
	}
	return nil
}

func (s keyStore) hasKeyOf(c *x509.Certificate) bool {
	public, ok := c.PublicKey.(interface{ Equal(crypto.PublicKey) bool })
	return ok && s.key != nil && public.Equal(s.key.Public())
}

// isIssuedBy reports whether the chain leads to one of the authorities, whatever its dates are.
func (s keyStore) isIssuedBy(authorities ...*x509.Certificate) bool {
	return slices.ContainsFunc(s.chain, func(c *x509.Certificate) bool {
		return slices.ContainsFunc(authorities, func(a *x509.Certificate) bool {
			return c.Equal(a) || hasSigned(a, c)
		})
	})
}

// names returns the hosts of the key's certificate.
func (s keyStore) names() (hosts []string) {
	if len(s.chain) == 0 {
		return nil
	}
	for _, ip := range s.chain[0].IPAddresses {
		hosts = append(hosts, ip.String())
	}
	return append(hosts, s.chain[0].DNSNames...)
}

func (s keyStore) lacksHost(host string) bool {
	return len(s.chain) == 0 || s.chain[0].VerifyHostname(host) != nil
}

// text encodes the key as PKCS #8, the only form that Apache Kafka reads.
func (s keyStore) text() (string, error) {
	der, err := x509.MarshalPKCS8PrivateKey(s.key)
	return string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})) + encodeCertificates(s.chain), err
}

func encodeCertificates(certificates []*x509.Certificate) string {
	var out strings.Builder
	for _, c := range certificates {
		out.Write(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw}))
	}
	return out.String()
}
