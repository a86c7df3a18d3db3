package kerberos

import (
	"fmt"
	"slices"
	"strings"

	"github.com/jcmturner/gokrb5/v8/iana/nametype"
	"github.com/jcmturner/gokrb5/v8/types"
)

// name is the name of a Kerberos principal, such as kafka/host.example.com@EXAMPLE.COM.
type name struct {
	components []string
	realm      string
}

// parseName parses the name of a principal. A name without a realm belongs to defaultRealm.
func parseName(text, defaultRealm string) (name, error) {
	path, realm, found := strings.Cut(text, "@")
	if !found {
		realm = defaultRealm
	}
	n := name{strings.Split(path, "/"), realm}
	if realm == "" || slices.Contains(n.components, "") {
		return name{}, fmt.Errorf("principal %q: write it as name@REALM or service/host@REALM", text)
	}
	return n, nil
}

func (n name) String() string { return strings.Join(n.components, "/") + "@" + n.realm }

func (n name) equal(other name) bool {
	return n.realm == other.realm && slices.Equal(n.components, other.components)
}

// equalFold ignores the case of letters, as Active Directory does in the names of services.
func (n name) equalFold(other name) bool { return strings.EqualFold(n.String(), other.String()) }

// wire returns the name without its realm, as messages contain it.
func (n name) wire() types.PrincipalName {
	return types.PrincipalName{NameType: nametype.KRB_NT_PRINCIPAL, NameString: n.components}
}
