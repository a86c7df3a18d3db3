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
	stored  []*x509.Certificate // the content of the cluster's ca.pem before this run
	trusted string              // the content of a new ca.pem
	roots   []*x509.Certificate // those that may sign a new certificate
	signer  *keyStore           // nil until a certificate is issued
}

// follow derives the other fields from the stored certificates and the state of a rotation.
func (a *authority) follow(change authorityChange) {
	a.trusted = encodeCertificates(change.apply(a.stored))
	switch change.step {
	case Complete:
		a.roots = a.stored
	case AcceptBoth:
		a.roots = change.from
	default:
		a.roots = change.to
	}
}

// openAuthority reads ca.pem. For a new cluster it takes the operator's authority, or creates one.
func (p *Plan) openAuthority() (err error) {
	a := &p.authority
	hasKeyStore := func(n Node) bool { return p.exists(path.Join(n.Folder(), KeyStoreFile)) }
	switch {
	case p.exists(AuthorityFile):
		a.stored, err = authoritiesIn(readKeyStore(p.path(AuthorityFile)))
	case p.request.Recover:
		a.stored, err = p.trustedByNodes()
	case p.request.Certificates != "":
		a.stored, err = p.operatorAuthority()
	case p.exists(AdminFolder) || slices.ContainsFunc(p.before.Nodes, hasKeyStore):
		err = fmt.Errorf("%s is missing: copy it back from the directory of a node", p.path(AuthorityFile))
	case p.request.AuthorityKey != "":
		err = errors.New("--ca-key needs the authority's certificate: name the directory of its ca.pem with --certificates")
	default: // a key that an interrupted run has left has signed nothing
		a.stored, err = p.createAuthority(AuthorityKeyFile)
	}
	a.follow(p.Cluster.authorityChange)
	return err
}

func (p *Plan) operatorAuthority() ([]*x509.Certificate, error) {
	return authoritiesIn(p.readOperatorFiles("ca", ".pem", ".crt"))
}

func authoritiesIn(found keyStore, err error) ([]*x509.Certificate, error) {
	if err == nil && len(found.chain) == 0 {
		err = errors.New("the authority's file has no certificate: it needs a block BEGIN CERTIFICATE")
	}
	return found.chain, err
}

func (p *Plan) createAuthority(keyFile string) ([]*x509.Certificate, error) {
	// Some clients look for an issuer only by its name, so two authorities of a cluster must differ in it.
	name := fmt.Sprintf("gregor CA %s %.6s", p.Cluster.ID, rand.Text())
	ca, err := p.issue(nil, &x509.Certificate{
		Subject:  pkix.Name{CommonName: name},
		NotAfter: p.request.Now.AddDate(authorityYears, 0, 0),
		KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
		IsCA:     true,
	})
	if err != nil {
		return nil, err
	}
	if keyFile == AuthorityKeyFile {
		p.authority.signer = &ca
	}
	key, err := keyStore{key: ca.key}.text()
	p.put(keyFile, key)
	return ca.chain, err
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

// signer returns the authority's key with its certificate.
func (p *Plan) signer() (*keyStore, error) {
	if p.authority.signer != nil {
		return p.authority.signer, nil
	}
	file := cmp.Or(p.request.AuthorityKey, p.path(AuthorityKeyFile))
	if p.isKeyOfAuthority(NewAuthorityKeyFile) {
		file = p.path(NewAuthorityKeyFile)
	}
	found, err := readKeyStore(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("a new certificate needs the authority's key, and %s does not exist: "+
			"name the key with --ca-key, or your own certificates with --certificates; if the key is lost, "+
			"--rotate authority", file)
	}
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(p.authority.roots, found.hasKeyOf)
	if i < 0 {
		return nil, fmt.Errorf("%s is not the key of the authority %s: name its key with --ca-key, "+
			"or your own certificates with --certificates", file, p.authority.roots[0].Subject)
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
