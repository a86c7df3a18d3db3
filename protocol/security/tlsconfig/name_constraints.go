package tlsconfig

import (
	"bytes"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/internal/lazyregexp"
)

var (
	oidAltNames        = asn1.ObjectIdentifier{2, 5, 29, 17}
	oidNameConstraints = asn1.ObjectIdentifier{2, 5, 29, 30}
	oidEmailAddress    = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 9, 1}
)

// Tags of GeneralName (RFC 5280, 4.2.1.6).
const (
	tagEmail         = 1
	tagDNS           = 2
	tagDirectoryName = 4
	tagURI           = 6
	tagIP            = 7
)

// nameConstraints is the extension of RFC 5280, 4.2.1.10.
type nameConstraints struct {
	Permitted []subtree `asn1:"optional,tag:0"`
	Excluded  []subtree `asn1:"optional,tag:1"`
}

type subtree struct{ Base asn1.RawValue }

// extensionOf returns an extension without an Id if c does not have it.
func extensionOf(extensions []pkix.Extension, id asn1.ObjectIdentifier) pkix.Extension {
	for _, e := range extensions {
		if e.Id.Equal(id) {
			return e
		}
	}
	return pkix.Extension{}
}

// checkCriticalConstraints applies the critical name constraints that adapted has hidden from crypto/x509.
func checkCriticalConstraints(path []*x509.Certificate) error {
	for i, ca := range path {
		if !extensionOf(ca.Extensions, oidNameConstraints).Critical {
			continue
		}
		if err := checkConstraints(ca, path[:i], altNamesAndSubject); err != nil {
			return err
		}
	}
	return nil
}

// checkAllConstraints applies all name constraints of the intermediate CAs, as Java does.
func checkAllConstraints(path []*x509.Certificate) error {
	for i, ca := range path[:len(path)-1] {
		if err := checkConstraints(ca, path[:i], namesInJava); err != nil {
			return err
		}
	}
	return nil
}

// checkConstraints returns an error if a CA may not issue one of the names of the certificates below it.
func checkConstraints(ca *x509.Certificate, below []*x509.Certificate,
	namesOf func(*x509.Certificate) []asn1.RawValue) error {
	e := extensionOf(ca.Extensions, oidNameConstraints)
	if e.Id == nil {
		return nil
	}
	var constraints nameConstraints
	if _, err := asn1.Unmarshal(e.Value, &constraints); err != nil {
		return fmt.Errorf("the name constraints of %s cannot be read: %w", nameOf(ca), err)
	}
	for i, c := range below {
		if isKeyChange := i > 0 && bytes.Equal(c.RawSubject, c.RawIssuer); isKeyChange {
			continue
		}
		for _, name := range namesOf(c) {
			if err := constraints.check(name); err != nil {
				return fmt.Errorf("the name constraints of %s do not permit %s: %w", nameOf(ca), nameOf(c), err)
			}
		}
	}
	return nil
}

func (n nameConstraints) check(name asn1.RawValue) error {
	isOfKind := func(s subtree) bool { return s.Base.Tag == name.Tag }
	hasPermitted := slices.ContainsFunc(n.Permitted, isOfKind)
	if !hasPermitted && !slices.ContainsFunc(n.Excluded, isOfKind) {
		return nil
	}
	isWithin := subtreeRules[name.Tag]
	if isWithin == nil {
		return errors.New("it has a constrained kind of name that cannot be compared, such as a user principal name")
	}
	contains := func(s subtree) bool { return isOfKind(s) && isWithin(name.Bytes, s.Base.Bytes) }
	if slices.ContainsFunc(n.Excluded, contains) || hasPermitted && !slices.ContainsFunc(n.Permitted, contains) {
		return errors.New("issue it for a permitted name")
	}
	return nil
}

// subtreeRules maps the kinds of names to functions that report whether a name is in the subtree of a base.
var subtreeRules = map[int]func(name, base []byte) bool{
	tagDirectoryName: func(name, base []byte) bool {
		return strings.HasPrefix(canonicalName(name), canonicalName(base))
	},
	tagDNS: func(name, base []byte) bool {
		domain := "." + strings.TrimPrefix(strings.ToLower(string(base)), ".")
		return len(base) == 0 || strings.HasSuffix("."+strings.ToLower(string(name)), domain)
	},
	tagEmail: func(name, base []byte) bool {
		address, within := strings.ToLower(string(name)), strings.ToLower(string(base))
		if within == "" || within[0] == '.' {
			return strings.HasSuffix(address, within)
		}
		return address == within || strings.HasSuffix(address, "@"+within)
	},
	tagIP: func(name, base []byte) bool {
		network := net.IPNet{IP: base[:len(base)/2], Mask: base[len(base)/2:]}
		return network.Contains(name)
	},
}

// altNamesAndSubject returns the names of a certificate whose constraints crypto/x509 does not check.
func altNamesAndSubject(c *x509.Certificate) []asn1.RawValue {
	var names []asn1.RawValue
	_, _ = asn1.Unmarshal(extensionOf(c.Extensions, oidAltNames).Value, &names) // crypto/x509 has parsed it before
	names = slices.DeleteFunc(names, func(name asn1.RawValue) bool {
		return slices.Contains([]int{tagEmail, tagDNS, tagURI, tagIP}, name.Tag)
	})
	if len(c.Subject.Names) > 0 {
		names = append(names, asn1.RawValue{Tag: tagDirectoryName, Bytes: c.RawSubject})
	}
	return names
}

var hostName = lazyregexp.New(`^[A-Za-z0-9][A-Za-z0-9-]*(\.[A-Za-z0-9][A-Za-z0-9-]*)*$`)

// namesInJava adds the parts of the subject that Java treats as alternative names if the certificate has no others.
func namesInJava(c *x509.Certificate) []asn1.RawValue {
	names := altNamesAndSubject(c)
	switch ip := net.ParseIP(c.Subject.CommonName); {
	case ip != nil && len(c.IPAddresses) == 0:
		names = append(names, asn1.RawValue{Tag: tagIP, Bytes: ip})
	case ip == nil && len(c.DNSNames) == 0 && hostName.MatchString(c.Subject.CommonName):
		names = append(names, asn1.RawValue{Tag: tagDNS, Bytes: []byte(c.Subject.CommonName)})
	}
	hasAltNames := extensionOf(c.Extensions, oidAltNames).Id != nil
	for _, a := range c.Subject.Names {
		if address, isText := a.Value.(string); isText && a.Type.Equal(oidEmailAddress) && !hasAltNames {
			names = append(names, asn1.RawValue{Tag: tagEmail, Bytes: []byte(address)})
		}
	}
	return names
}
