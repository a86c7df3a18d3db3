package setup

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"net"
	"path"
	"slices"
)

// planKeyStore gives a node its first node.pem, or replaces it.
func (p *Plan) planKeyStore(n Node) error {
	name := path.Join(n.Folder(), KeyStoreFile)
	present, _ := readKeyStore(p.path(name)) // an unreadable file has no issuer and no host
	step := p.Cluster.authorityChange.step
	// The operator's new authority may have the same root as the old one, and then accepts the present chain too.
	takesNewFiles := step == UseNew && p.before.authorityChange.step == AcceptBoth && p.request.Certificates != ""
	hasOldIssuer := takesNewFiles || (step >= UseNew && !present.isIssuedBy(p.authority.roots...))
	lacksExternalHost := len(p.request.External) > 0 && slices.ContainsFunc(n.hosts()[1:], present.lacksHost)
	if p.exists(name) && !p.request.Renew && !hasOldIssuer && !lacksExternalHost {
		return nil
	}
	store, err := p.newKeyStore(n)
	if err == nil {
		err = p.refuseUntrusted(n, store)
	}
	if err != nil {
		return err
	}
	text, err := store.text()
	p.put(name, text)
	return err
}

// newKeyStore reads or issues a node's key and certificate, and verifies them.
func (p *Plan) newKeyStore(n Node) (store keyStore, err error) {
	name := path.Join(n.Folder(), KeyStoreFile)
	present, _ := readKeyStore(p.path(name))
	if p.request.Certificates != "" && p.request.AuthorityKey == "" {
		store, err = p.operatorKeyStore(n)
	} else {
		store, err = p.issueForNode(n, name, present)
	}
	if err != nil {
		return store, err
	}
	var verified trustPath
	for _, host := range n.hosts() {
		if verified, err = store.verify(host, p.authority.roots, p.request.Now); err != nil {
			return store, fmt.Errorf("the certificate of %s cannot be used: %w", n.Host, err)
		}
	}
	store.chain = verified.served(union(store.chain, p.authority.roots), p.request.Now)
	if expiry := verified.expiry(); p.Expiry.IsZero() || expiry.Before(p.Expiry) {
		p.Expiry = expiry
	}
	if err := verified.checkClients(store.chain, p.authority.roots, p.request.Now); err != nil && p.needsRoot {
		return store, fmt.Errorf("%w; if you have no such client, add --force", err)
	} else if err != nil {
		p.warn("%v", err)
	}
	for _, host := range present.names() {
		if !slices.Contains(store.names(), host) {
			p.warn("the new certificate of %s is missing the name %s, so that node takes it only at a restart", n.Name(), host)
		}
	}
	return store, nil
}

func (p *Plan) operatorKeyStore(n Node) (keyStore, error) {
	store, err := p.readOperatorFiles(n.Host, ".pem", ".crt", ".key")
	own, _ := p.operatorAuthority() // a renewal needs no ca.pem
	if err == nil && store.isIssuedBy(own...) && !store.isIssuedBy(p.authority.roots...) {
		err = fmt.Errorf("the certificates in %s are from another authority than those of the nodes: "+
			"change to it with --rotate %s --certificates %[1]s", p.request.Certificates, Authority)
	}
	return store, err
}

func (p *Plan) issueForNode(n Node, name string, present keyStore) (keyStore, error) {
	signer, err := p.signer()
	if err != nil {
		return keyStore{}, err
	}
	if p.exists(name) && p.Cluster.authorityChange.step < UseNew && !present.isIssuedBy(signer.chain...) {
		return keyStore{}, fmt.Errorf("%s is not from this authority: renew it with --certificates, or remove it",
			p.path(name))
	}
	template := &x509.Certificate{
		Subject:     pkix.Name{CommonName: n.Host[:min(len(n.Host), 64)]}, // RFC 5280 limits its length
		NotAfter:    p.request.Now.AddDate(nodeYears, 0, 0),
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}
	// The operator may have added names, and a running node refuses a certificate that lacks one.
	if len(present.chain) > 0 {
		leaf := present.chain[0]
		template.RawSubject = leaf.RawSubject
		template.DNSNames = leaf.DNSNames
		template.IPAddresses = leaf.IPAddresses
		template.EmailAddresses = leaf.EmailAddresses
		template.URIs = leaf.URIs
		template.ExtKeyUsage = leaf.ExtKeyUsage
	}
	for _, host := range n.hosts() {
		switch ip := net.ParseIP(host); {
		case !present.lacksHost(host):
		case ip != nil:
			template.IPAddresses = append(template.IPAddresses, ip)
		default:
			template.DNSNames = append(template.DNSNames, host)
		}
	}
	return p.issue(signer, template)
}
