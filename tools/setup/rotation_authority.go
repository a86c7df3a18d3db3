package setup

import (
	"crypto/x509"
	"errors"
	"fmt"
	"path"
	"slices"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/security/tlsconfig"
)

// authorityChange is the state of the authority's rotation.
type authorityChange struct {
	step     Step
	from, to []*x509.Certificate
}

// apply returns the content of a trust store at this step. It keeps the authorities that the operator has added.
func (c authorityChange) apply(trusted []*x509.Certificate) []*x509.Certificate {
	if c.step != DropOld {
		return union(trusted, c.from, c.to)
	}
	isOld := func(x *x509.Certificate) bool { return slices.ContainsFunc(c.from, x.Equal) }
	return union(slices.DeleteFunc(slices.Clone(trusted), isOld), c.to)
}

func union(lists ...[]*x509.Certificate) (all []*x509.Certificate) {
	for _, c := range slices.Concat(lists...) {
		if !slices.ContainsFunc(all, c.Equal) {
			all = append(all, c)
		}
	}
	return all
}

func sameCertificates(a, b []*x509.Certificate) bool {
	return tlsconfig.Fingerprint(a) == tlsconfig.Fingerprint(b)
}

func (p *Plan) rotateAuthority() error {
	c := &p.Cluster.authorityChange
	if err := p.refuseMissingFolders(); err != nil {
		return err
	}
	var own []*x509.Certificate
	if p.request.Certificates != "" {
		var err error
		if own, err = p.operatorAuthority(); err != nil {
			return err
		}
	}
	namesAnother := own != nil && !sameCertificates(own, c.to)
	switch {
	case c.step == Complete, c.step == AcceptBoth && namesAnother: // no node has a certificate of c.to yet
		return p.beginAuthority(own)
	case namesAnother:
		return errors.New("the rotation to another authority is unfinished: first complete it, without --certificates")
	}
	if err := p.checkNodes(p.usesStores); err != nil {
		return err
	}
	if c.step == AcceptBoth && !p.request.ClientsReady {
		return fmt.Errorf("the next step locks out each client that is missing the new %s: when all run with it, "+
			"add --clients-ready", AuthorityFile)
	}
	c.step = c.step.next()
	if p.Step = c.step; c.step == Complete {
		*c = authorityChange{}
	}
	return nil
}

// beginAuthority adds the operator's authority, or a new one if that is nil.
func (p *Plan) beginAuthority(to []*x509.Certificate) error {
	if p.request.ClientsReady {
		return errors.New("no client can have the new authority yet: to begin a rotation, leave out --clients-ready")
	}
	from := union(p.authority.stored, p.issuersOfNodes())
	if sameCertificates(from, to) {
		return errors.New("the cluster has this authority already: use --renew for new certificates")
	}
	// The ca.pem of an outdated copy of the folder would lock out the applications. Such a copy cannot connect.
	if err := p.checkNodes(func(Node, extensions.Credentials) error { return nil }); err != nil {
		return err
	}
	if to == nil {
		created, err := p.createAuthority(NewAuthorityKeyFile)
		if err != nil {
			return err
		}
		to = created
	} else {
		// Find unusable certificates now, and not after all applications were restarted.
		trial := Plan{request: p.request, authority: authority{roots: to}, needsRoot: !p.request.Force}
		trial.Cluster.authorityChange.step = UseNew
		for _, n := range p.Cluster.Nodes {
			if _, err := trial.newKeyStore(n); err != nil {
				return err
			}
		}
		p.Warnings = append(p.Warnings, trial.Warnings...)
	}
	p.Step = AcceptBoth
	p.Cluster.authorityChange = authorityChange{AcceptBoth, from, to}
	return nil
}

// issuersOfNodes finds the present authority, even if the operator has already replaced the cluster's ca.pem.
func (p *Plan) issuersOfNodes() (issuers []*x509.Certificate) {
	for _, n := range p.Cluster.Nodes {
		own, _ := readKeyStore(p.path(path.Join(n.Folder(), KeyStoreFile))) // planNode reports unreadable files
		trusted, _ := readKeyStore(p.path(path.Join(n.Folder(), AuthorityFile)))
		for _, c := range trusted.chain {
			if own.isIssuedBy(c) {
				issuers = append(issuers, c)
			}
		}
	}
	return issuers
}

// usesStores compares a running node with the files of its folder.
func (p *Plan) usesStores(n Node, c extensions.Credentials) error {
	trusted, errTrusted := readKeyStore(p.path(path.Join(n.Folder(), AuthorityFile)))
	own, errOwn := readKeyStore(p.path(path.Join(n.Folder(), KeyStoreFile)))
	leaf := own.chain[:min(len(own.chain), 1)]
	switch err := errors.Join(errTrusted, errOwn); {
	case err != nil:
		return fmt.Errorf("has an unreadable file here: %w", err)
	case c.Refusal != "":
		return fmt.Errorf("refuses the files on its machine: %s", c.Refusal)
	case c.Trusted != tlsconfig.Fingerprint(trusted.chain):
		return p.notCopied(n, AuthorityFile)
	case c.Certificate != tlsconfig.Fingerprint(leaf):
		return p.notCopied(n, KeyStoreFile)
	}
	return nil
}

// planTrustStore creates the ca.pem of a folder, or brings it to the step of the rotation.
func (p *Plan) planTrustStore(folder string) error {
	name, change := path.Join(folder, AuthorityFile), p.Cluster.authorityChange
	if !p.exists(name) || change.step == Complete {
		p.putIfMissing(name, p.authority.trusted)
		return nil
	}
	present, err := readKeyStore(p.path(name))
	if wanted := change.apply(present.chain); err == nil && !sameCertificates(wanted, present.chain) {
		p.put(name, encodeCertificates(wanted))
	}
	return err
}

// planAuthorityKeys lets ca.key follow the authority that signs.
// The old key is kept, because it may serve other clusters.
func (p *Plan) planAuthorityKeys() {
	if p.Cluster.authorityChange.step < UseNew {
		return
	}
	if p.exists(AuthorityKeyFile) && !p.isKeyOfAuthority(AuthorityKeyFile) {
		p.Changes = append(p.Changes, Change{Name: OldAuthorityKeyFile, Replaces: true, movedFrom: AuthorityKeyFile})
	}
	if p.isKeyOfAuthority(NewAuthorityKeyFile) {
		p.Changes = append(p.Changes, Change{Name: AuthorityKeyFile, Replaces: true, movedFrom: NewAuthorityKeyFile})
	}
}

func (p *Plan) isKeyOfAuthority(name string) bool {
	found, err := readKeyStore(p.path(name))
	return err == nil && slices.ContainsFunc(p.authority.roots, found.hasKeyOf)
}

// refuseUntrusted fails if a node or a client would not accept a new certificate. It only warns of a file that does not
// trust the present certificates either, such as one that is left from before a change of the authority by hand.
func (p *Plan) refuseUntrusted(n Node, store keyStore) error {
	folders := []string{AdminFolder, n.Folder()}
	for _, name := range p.existingClients() {
		folders = append(folders, folderOf(name))
	}
	for _, folder := range folders {
		file := p.path(path.Join(folder, AuthorityFile))
		switch trusted, err := readKeyStore(file); {
		case err != nil, store.isIssuedBy(trusted.chain...):
		case p.trustsNoNode(trusted):
			p.warn("%s trusts neither the present nor the new certificates: replace it with %s",
				file, p.path(AuthorityFile))
		default:
			return fmt.Errorf("%s does not trust the new certificate of %s: change the authority with --rotate %s, "+
				"or correct that file if its machine has a newer one", file, n.Host, Authority)
		}
	}
	return nil
}

// trustsNoNode is false if the folder has no certificate of a node.
func (p *Plan) trustsNoNode(trusted keyStore) bool {
	hasCertificates := false
	for _, n := range p.before.Nodes {
		present, err := readKeyStore(p.path(path.Join(n.Folder(), KeyStoreFile)))
		if present.isIssuedBy(trusted.chain...) {
			return false
		}
		hasCertificates = hasCertificates || err == nil
	}
	return hasCertificates
}
