package setup

import (
	"cmp"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

const (
	authorityYears = 10
	nodeYears      = 1
	// backdating lets machines with a late clock accept a new certificate.
	backdating = 24 * time.Hour
)

// authority is what the nodes and clients trust.
type authority struct {
	trusted string // the content of ca.pem
	roots   []*x509.Certificate
	signer  *keyStore // nil until a certificate is issued
}

// openAuthority reads ca.pem. For a new cluster it takes the operator's authority, or creates one.
func (p *Plan) openAuthority() error {
	var found keyStore
	var err error
	hasKeyStore := func(n Node) bool { return p.exists(path.Join(n.Folder(), KeyStoreFile)) }
	switch {
	case p.exists(AuthorityFile):
		found, err = readKeyStore(p.path(AuthorityFile))
	case p.request.Certificates != "":
		found, err = p.readOperatorFiles("ca", ".pem", ".crt")
	case p.exists(AdminFolder) || slices.ContainsFunc(p.before.Nodes, hasKeyStore):
		err = fmt.Errorf("%s is missing: copy it back from the folder of a node", p.path(AuthorityFile))
	case p.request.AuthorityKey != "":
		err = errors.New("--ca-key needs the authority's certificate: name the folder of its ca.pem with --certificates")
	default: // a key that an interrupted run has left has signed nothing
		found, err = p.createAuthority()
	}
	if err == nil && len(found.chain) == 0 {
		err = errors.New("the authority's file has no certificate: it needs a block BEGIN CERTIFICATE")
	}
	if err != nil {
		return err
	}
	p.authority.roots = found.chain
	p.authority.trusted = encodeCertificates(found.chain)
	p.putIfMissing(AuthorityFile, p.authority.trusted)
	return nil
}

func (p *Plan) createAuthority() (keyStore, error) {
	ca, err := p.issue(nil, &x509.Certificate{
		Subject:  pkix.Name{CommonName: "gregor CA " + p.Cluster.ID},
		NotAfter: p.request.Now.AddDate(authorityYears, 0, 0),
		KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
		IsCA:     true,
	})
	if err != nil {
		return ca, err
	}
	p.authority.signer = &ca
	key, err := keyStore{key: ca.key}.text()
	p.put(AuthorityKeyFile, key)
	return ca, err
}

// issue creates a key and its certificate. Without a signer, the certificate signs itself.
func (p *Plan) issue(signer *keyStore, template *x509.Certificate) (keyStore, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return keyStore{}, err
	}
	template.NotBefore = p.request.Now.Add(-backdating)
	template.BasicConstraintsValid = true
	if signer == nil {
		signer = &keyStore{key, []*x509.Certificate{template}}
	}
	der, err := x509.CreateCertificate(rand.Reader, template, signer.chain[0], key.Public(), signer.key)
	if err != nil {
		return keyStore{}, err
	}
	certificate, err := x509.ParseCertificate(der)
	return keyStore{key, []*x509.Certificate{certificate}}, err
}

// planKeyStore gives a node its first node.pem, or renews it.
func (p *Plan) planKeyStore(n Node) error {
	name := path.Join(n.Folder(), KeyStoreFile)
	if p.exists(name) && !p.request.Renew {
		return nil
	}
	var store keyStore
	var err error
	if p.request.Certificates != "" && p.request.AuthorityKey == "" {
		store, err = p.readOperatorFiles(n.Host, ".pem", ".crt", ".key")
	} else {
		store, err = p.issueForNode(n, name)
	}
	if err != nil {
		return err
	}
	expiry, err := store.verify(n.Host, p.authority.roots, p.request.Now)
	if err != nil {
		return fmt.Errorf("the certificate of %s cannot be used: %w", n.Host, err)
	}
	if p.Expiry.IsZero() || expiry.Before(p.Expiry) {
		p.Expiry = expiry
	}
	text, err := store.text()
	p.put(name, text)
	return err
}

func (p *Plan) issueForNode(n Node, name string) (keyStore, error) {
	signer, err := p.signer()
	if err != nil {
		return keyStore{}, err
	}
	template := &x509.Certificate{
		Subject:     pkix.Name{CommonName: n.Host[:min(len(n.Host), 64)]}, // RFC 5280 limits its length
		NotAfter:    p.request.Now.AddDate(nodeYears, 0, 0),
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}
	if ip := net.ParseIP(n.Host); ip != nil {
		template.IPAddresses = []net.IP{ip}
	} else {
		template.DNSNames = []string{n.Host}
	}
	if p.exists(name) {
		old, err := readKeyStore(p.path(name))
		if err != nil || len(old.chain) == 0 || old.chain[0].CheckSignatureFrom(signer.chain[0]) != nil {
			return keyStore{}, fmt.Errorf("%s is not from this authority: renew it with --certificates, or remove it", p.path(name))
		}
		// The operator may have added names, and a running node refuses a certificate that lacks one.
		leaf := old.chain[0]
		template.RawSubject = leaf.RawSubject
		template.DNSNames = leaf.DNSNames
		template.IPAddresses = leaf.IPAddresses
		template.ExtKeyUsage = leaf.ExtKeyUsage
	}
	return p.issue(signer, template)
}

// signer returns the authority's key with its certificate.
func (p *Plan) signer() (*keyStore, error) {
	if p.authority.signer != nil {
		return p.authority.signer, nil
	}
	file := cmp.Or(p.request.AuthorityKey, p.path(AuthorityKeyFile))
	found, err := readKeyStore(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("a new certificate needs the authority's key, and %s does not exist: "+
			"name the key with --ca-key, or your own certificates with --certificates", file)
	}
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(p.authority.roots, found.hasKeyOf)
	if i < 0 {
		return nil, fmt.Errorf("%s is not the key of %s: name the key of this cluster with --ca-key", file, AuthorityFile)
	}
	p.authority.signer = &keyStore{found.key, p.authority.roots[i : i+1]}
	return p.authority.signer, nil
}

// readOperatorFiles reads the files of one name in the operator's folder.
func (p *Plan) readOperatorFiles(name string, suffixes ...string) (keyStore, error) {
	var files []string
	for _, suffix := range suffixes {
		file := filepath.Join(p.request.Certificates, name+suffix)
		if _, err := os.Stat(file); !errors.Is(err, fs.ErrNotExist) {
			files = append(files, file)
		}
	}
	if len(files) == 0 {
		return keyStore{}, fmt.Errorf("%s has no file %s%s: it needs ca.pem, and HOST.crt and HOST.key for each node",
			p.request.Certificates, name, strings.Join(suffixes, " or "))
	}
	return readKeyStore(files...)
}
