package tlsconfig

import (
	"crypto/x509"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/gregorbroker/gregor/tests/rig/certs"
)

func TestChainsThatOtherClientsRefuse(t *testing.T) {
	root, _ := certs.NewCA("root")
	other, _ := certs.NewCA("other")
	expired, _ := certs.NewCAUntil("expired", nil, time.Unix(1e9, 0))
	issuing, _ := certs.NewCAUntil("issuing", root, time.Time{})
	lowest, _ := certs.NewCAUntil("lowest", issuing, time.Time{})
	leafOf := func(ca *certs.CA) *x509.Certificate {
		id, err := ca.Issue("node", nil)
		if err != nil {
			t.Fatal(err)
		}
		return id.Cert
	}
	leaf, selfSigned := leafOf(issuing), leafOf(nil)
	type list = []*x509.Certificate
	for name, test := range map[string]struct {
		sent, trusted list
		want          error
	}{
		"complete":             {list{leaf, issuing.Cert}, list{root.Cert}, nil},
		"bundle":               {list{leaf, issuing.Cert}, list{issuing.Cert, root.Cert, expired.Cert}, nil},
		"self-signed":          {list{selfSigned}, list{selfSigned}, nil},
		"dropped intermediate": {list{leaf}, list{issuing.Cert, root.Cert}, ErrNoIntermediate},
		"root is only sent":    {list{leaf, issuing.Cert, root.Cert}, list{issuing.Cert, other.Cert}, ErrNoRoot},
		"gap in the store":     {list{leafOf(lowest), lowest.Cert, issuing.Cert}, list{lowest.Cert, root.Cert}, ErrNoRoot},
		"expired root":         {list{leafOf(expired)}, list{expired.Cert}, ErrNoRoot},
	} {
		if err := CheckPortable(test.sent, test.trusted, time.Now()); !errors.Is(err, test.want) {
			t.Errorf("%s: %v, want %v", name, err, test.want)
		}
	}
}

func TestALinkBetweenTwoKeysOfOneAuthorityIsNoRoot(t *testing.T) {
	root, _ := certs.NewCA("root")
	link, err := root.Issue("", func(c *x509.Certificate) {
		c.Subject = root.Cert.Subject
		c.AuthorityKeyId = root.Cert.SubjectKeyId
		c.SubjectKeyId = []byte("the next key")
	})
	if err != nil {
		t.Fatal(err)
	}
	if !IsRoot(root.Cert) || IsRoot(link.Cert) {
		t.Errorf("IsRoot is %v for the root, and %v for the link", IsRoot(root.Cert), IsRoot(link.Cert))
	}
	onlyLink := []*x509.Certificate{link.Cert}
	if err := CheckPortable(onlyLink, onlyLink, time.Now()); !errors.Is(err, ErrNoRoot) {
		t.Errorf("a trust store with only the link: %v", err)
	}
	served, err := certificate(link.Key, []*x509.Certificate{link.Cert, root.Cert})
	if err != nil || !slices.EqualFunc(served.Certificate, [][]byte{link.Cert.Raw, root.Cert.Raw}, slices.Equal) {
		t.Errorf("the chain does not continue from the link to the root: %v", err)
	}
}
