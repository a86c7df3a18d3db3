package cluster

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/gregorbroker/gregor/internal/sleep"
)

const tlsFolder = "tls"

// Certificate is gregor.Certificate.
type Certificate int

// The kinds of certificates.
const (
	ValidCertificate Certificate = iota
	ExpiredCertificate
	UntrustedCertificate
	WrongHostCertificate
)

// keyPair is a certificate with its key.
type keyPair struct {
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

// authority issues the certificates of a cluster. Its key is never stored, so each start of a cluster has a new one.
type authority struct {
	dir   string
	hosts []string
	root  keyPair
}

func farFuture() time.Time { return time.Now().AddDate(10, 0, 0) }

func newAuthority(folder, host string) (*authority, error) {
	a := &authority{dir: filepath.Join(folder, tlsFolder), hosts: []string{"localhost", loopback, "::1", host}}
	var err error
	if a.root, err = newRoot("gregor test CA"); err != nil {
		return nil, err
	}
	if err := os.MkdirAll(a.dir, 0o755); err != nil {
		return nil, err
	}
	return a, replaceFile(a.file(), a.root.certificatePEM(), 0o644)
}

func (a *authority) file() string { return filepath.Join(a.dir, "ca.pem") }
func (a *authority) keyStore(id int) string {
	return filepath.Join(a.dir, nodePrefix+strconv.Itoa(id)+".pem")
}
func (a *authority) trustStore(id int) string {
	return filepath.Join(a.dir, nodePrefix+strconv.Itoa(id)+"-trust.pem")
}

func (a *authority) clientConfig() *tls.Config {
	roots := x509.NewCertPool()
	roots.AddCert(a.root.cert)
	return &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}
}

// nodeConfig returns the configuration for the cluster's own requests. It has a certificate, because the
// properties may demand one (ssl.client.auth).
func (a *authority) nodeConfig(host string) *tls.Config {
	c := a.clientConfig()
	c.ServerName = host
	c.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		p, err := sign(&x509.Certificate{Subject: pkix.Name{CommonName: nodeUser}, NotAfter: farFuture()}, &a.root)
		if err != nil {
			return nil, err
		}
		return &tls.Certificate{Certificate: [][]byte{p.cert.Raw}, PrivateKey: p.key}, nil
	}
	return c
}

func newRoot(name string) (keyPair, error) {
	return sign(&x509.Certificate{Subject: pkix.Name{CommonName: name}, NotAfter: farFuture(), IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign}, nil)
}

// sign creates a key and its certificate, which is self-signed if issuer is nil.
func sign(template *x509.Certificate, issuer *keyPair) (p keyPair, err error) {
	if p.key, err = ecdsa.GenerateKey(elliptic.P256(), rand.Reader); err != nil {
		return p, err
	}
	if template.NotBefore = time.Now().Add(-time.Hour); issuer == nil {
		issuer = &keyPair{template, p.key}
	}
	der, err := x509.CreateCertificate(rand.Reader, template, issuer.cert, &p.key.PublicKey, issuer.key)
	if err != nil {
		return p, err
	}
	p.cert, err = x509.ParseCertificate(der)
	return p, err
}

func (p keyPair) certificatePEM() []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: p.cert.Raw})
}

// issue writes the key store and the trust store of a node. A node refuses a certificate that it does not trust, so
// it alone trusts the issuer of an untrusted one.
func (a *authority) issue(id int, kind Certificate, expires time.Time) (err error) {
	issuer, trusted, hosts := a.root, a.root.certificatePEM(), a.hosts
	switch kind {
	case UntrustedCertificate:
		if issuer, err = newRoot("untrusted CA"); err != nil {
			return err
		}
		trusted = append(trusted, issuer.certificatePEM()...)
	case WrongHostCertificate:
		hosts = []string{"wrong-host.invalid"}
	}
	template := &x509.Certificate{Subject: pkix.Name{CommonName: nodePrefix + strconv.Itoa(id)}, NotAfter: expires,
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}}
	for _, h := range slices.Compact(slices.Sorted(slices.Values(hosts))) {
		if ip := net.ParseIP(h); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else {
			template.DNSNames = append(template.DNSNames, h)
		}
	}
	p, err := sign(template, &issuer)
	if err != nil {
		return err
	}
	key, err := x509.MarshalPKCS8PrivateKey(p.key)
	if err != nil {
		return err
	}
	store := append(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}), p.certificatePEM()...)
	return errors.Join(replaceFile(a.trustStore(id), trusted, 0o644), replaceFile(a.keyStore(id), store, 0o600))
}

// replaceFile writes a file so that a reader sees the old or the new contents.
func replaceFile(name string, contents []byte, mode os.FileMode) error {
	if err := os.WriteFile(name+".tmp", contents, mode); err != nil {
		return err
	}
	return os.Rename(name+".tmp", name)
}

// TLSConfig returns a configuration for clients, nil without TLS.
func (c *Cluster) TLSConfig() *tls.Config {
	if c.authority == nil {
		return nil
	}
	config := c.authority.clientConfig()
	if c.o.InMemoryNetwork { // its clients call tls.Client, which knows no address
		config.ServerName = loopback
	}
	return config
}

// CAFile returns the file with the certificate of the authority, "" without TLS.
func (c *Cluster) CAFile() string {
	if c.authority == nil {
		return ""
	}
	return c.authority.file()
}

// SetCertificate replaces the certificate of a node. A node refuses a certificate that has expired, so it gets
// one that is about to expire, and SetCertificate waits for that.
func (c *Cluster) SetCertificate(id int, kind Certificate) error {
	expires := farFuture()
	err := c.change([]int{id}, func(members []*member) error {
		switch {
		case c.authority == nil:
			return errors.New("the cluster has no certificates: set TLS")
		case kind < ValidCertificate || kind > WrongHostCertificate:
			return fmt.Errorf("there is no kind of certificate %d: use one of the constants", kind)
		}
		for margin := 100 * time.Millisecond; ; margin *= 2 {
			if kind == ExpiredCertificate {
				expires = time.Now().Add(margin).Truncate(time.Second).Add(time.Second) // certificates have whole seconds
			}
			if err := c.authority.issue(id, kind, expires); err != nil {
				return err
			}
			if n := members[0].run.Load().serving(); n != nil {
				n.Reload()
			}
			if time.Now().Before(expires) {
				return nil
			}
		}
	})
	if err != nil || kind != ExpiredCertificate {
		return err
	}
	if !sleep.For(c.closed, time.Until(expires)+time.Millisecond) {
		return ErrClosed
	}
	return nil
}
