package tlsconfig

import (
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"strings"

	"github.com/gregorbroker/gregor/internal/lazyregexp"
)

// pemLine matches the first and the last line of a PEM block.
var pemLine = lazyregexp.New(`\s*(-----(?:BEGIN|END) [A-Z0-9 ]+-----)\s*`)

// pemBlocks returns the blocks whose type ends with kind. All blocks may be in a single line, because
// a Java properties file joins lines that end with a backslash (KIP-651).
func pemBlocks(text, kind string) (out []*pem.Block) {
	rest := []byte(pemLine.ReplaceAllString(text, "\n$1\n"))
	for {
		var b *pem.Block
		if b, rest = pem.Decode(rest); b == nil {
			return out
		}
		if strings.HasSuffix(b.Type, kind) {
			out = append(out, b)
		}
	}
}

// pemCertificates returns the encoded certificates in text. A text without certificates is an error.
func pemCertificates(text string) (out [][]byte, err error) {
	for _, b := range pemBlocks(text, "CERTIFICATE") {
		out = append(out, b.Bytes)
	}
	if len(out) == 0 {
		return nil, errors.New("no certificate in PEM format found")
	}
	return out, nil
}

// FirstCertificate parses the first certificate of a text in PEM format.
func FirstCertificate(text string) (*x509.Certificate, error) {
	encoded, err := pemCertificates(text)
	if err != nil {
		return nil, err
	}
	return x509.ParseCertificate(encoded[0])
}

// pemKey parses a private key. The parameter `key` is the private key, and `chain` has its certificate
// and the certificates of the issuers. Both are texts in PEM format.
func pemKey(key, chain, password string) ([]tls.Certificate, error) {
	private, err := ParsePrivateKey(key, password)
	if err != nil {
		return nil, err
	}
	encoded, err := pemCertificates(chain)
	if err != nil {
		return nil, err
	}
	certs, unreadable := parseCertificates(encoded)
	if len(unreadable) > 0 {
		return nil, unreadable[0]
	}
	c, err := certificate(private, certs)
	return []tls.Certificate{c}, err
}

// ParsePrivateKey returns the only private key in a text in PEM format. The password is for an encrypted key.
func ParsePrivateKey(text, password string) (crypto.PrivateKey, error) {
	blocks := pemBlocks(text, "PRIVATE KEY")
	if len(blocks) != 1 {
		return nil, fmt.Errorf("%d private keys in PEM format found, want one", len(blocks))
	}
	key, err := pemPrivateKey(blocks[0], password)
	if err != nil {
		return nil, fmt.Errorf("private key: %w", err)
	}
	return key, nil
}

var errNoPassword = errors.New("the key is encrypted: set its password (for TLS, ssl.key.password)")

func pemPrivateKey(b *pem.Block, password string) (crypto.PrivateKey, error) {
	if b.Headers["DEK-Info"] != "" { // the encryption of OpenSSL before version 3 (RFC 1423)
		if password == "" {
			return nil, errNoPassword
		}
		//lint:ignore SA1019 existing keys have this format
		plain, err := x509.DecryptPEMBlock(b, []byte(password))
		if err != nil {
			return nil, err
		}
		b = &pem.Block{Type: b.Type, Bytes: plain}
	}
	switch b.Type {
	case "RSA PRIVATE KEY":
		return x509.ParsePKCS1PrivateKey(b.Bytes)
	case "EC PRIVATE KEY":
		return x509.ParseECPrivateKey(b.Bytes)
	case "ENCRYPTED PRIVATE KEY":
		if password == "" {
			return nil, errNoPassword
		}
		var k encryptedKey
		if !parseDER(b.Bytes, &k) {
			return nil, errInvalidParameters
		}
		if k.Algorithm.Algorithm.String() == pbeWithMD5AndTripleDES { // only for JCEKS; with a long password it can take hours
			return nil, unsupportedEncryption(k.Algorithm)
		}
		plain, err := decrypt(k.Algorithm, k.Data, password)
		if err != nil {
			return nil, err
		}
		return x509.ParsePKCS8PrivateKey(plain)
	}
	return x509.ParsePKCS8PrivateKey(b.Bytes)
}
