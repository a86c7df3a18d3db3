package tlsconfig

import (
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorbroker/gregor/internal/lazyregexp"
)

var oidIssuingPoint = asn1.ObjectIdentifier{2, 5, 29, 28}

// pointName is the name of a distribution point (RFC 5280, 4.2.1.13). It has one of its fields.
type pointName struct {
	Full     []asn1.RawValue `asn1:"optional,tag:0"`
	Relative asn1.RawValue   `asn1:"optional,tag:1"` // follows the name of the issuer
}

// issuingPoint is the extension with which a CA divides its certificates among several lists (RFC 5280, 5.2.5).
type issuingPoint struct {
	Name           pointName      `asn1:"optional,tag:0"`
	OnlyUsers      bool           `asn1:"optional,tag:1"`
	OnlyCAs        bool           `asn1:"optional,tag:2"`
	OnlyReasons    asn1.BitString `asn1:"optional,tag:3"`
	Indirect       bool           `asn1:"optional,tag:4"`
	OnlyAttributes bool           `asn1:"optional,tag:5"`
}

// encodedPoint is an element of the extension with which a certificate names its lists.
type encodedPoint struct {
	Name    pointName       `asn1:"optional,tag:0"`
	Reasons asn1.BitString  `asn1:"optional,tag:1"`
	Issuers []asn1.RawValue `asn1:"optional,tag:2"`
}

// reasons is a set of reasons for a revocation. The lists of a certificate must together cover all of them.
type reasons uint16

const (
	reasonCount         = 9
	allReasons  reasons = 1<<reasonCount - 1
)

func reasonsIn(flags asn1.BitString) (set reasons) {
	if flags.Bytes == nil {
		return allReasons
	}
	for i := range reasonCount {
		set |= reasons(flags.At(i)) << i
	}
	return set
}

// listScope says which certificates of its issuer a list is about. The zero value means all.
type listScope struct {
	encoded            string
	names              []string // canonical
	onlyUsers, onlyCAs bool
	omitted            reasons
}

func parseListScope(extension, issuer []byte) (listScope, error) {
	var p issuingPoint
	if _, err := asn1.Unmarshal(extension, &p); err != nil {
		return listScope{}, errors.New("its issuing distribution point is invalid")
	}
	if p.Indirect || p.OnlyAttributes {
		return listScope{}, errors.New("it is indirect, or only for attribute certificates")
	}
	return listScope{encoded: string(extension), names: p.Name.canonical(issuer), onlyUsers: p.OnlyUsers,
		onlyCAs: p.OnlyCAs, omitted: allReasons &^ reasonsIn(p.OnlyReasons)}, nil
}

// coverage returns the reasons for which the list would contain c, which has the given points.
func (s listScope) coverage(c *x509.Certificate, points []distributionPoint) (covered reasons) {
	if c.IsCA && s.onlyUsers || !c.IsCA && s.onlyCAs {
		return 0
	}
	for _, p := range points {
		isNamed := slices.ContainsFunc(p.names, func(name string) bool { return slices.Contains(s.names, name) })
		if isNamed || len(s.names) == 0 {
			covered |= p.reasons &^ s.omitted
		}
	}
	return covered
}

// distributionPoint describes lists in which a certificate may appear.
type distributionPoint struct {
	names   []string // canonical
	reasons reasons
}

// distributionPointsOf omits the points of indirect lists. Without the extension, the only point has the issuer's name.
func distributionPointsOf(c *x509.Certificate) (points []distributionPoint) {
	extension := extensionOf(c.Extensions, oidDistributionPoints).Value
	if extension == nil {
		return []distributionPoint{{[]string{canonicalName(c.RawIssuer)}, allReasons}}
	}
	var encoded []encodedPoint
	if _, err := asn1.Unmarshal(extension, &encoded); err != nil {
		return nil
	}
	for _, p := range encoded {
		if len(p.Issuers) == 0 {
			points = append(points, distributionPoint{p.Name.canonical(c.RawIssuer), reasonsIn(p.Reasons)})
		}
	}
	return points
}

// canonical returns texts that are equal if Java takes the names for equal.
func (n pointName) canonical(issuer []byte) (names []string) {
	if n.Relative.Bytes != nil {
		var parts asn1.RawValue
		_, _ = asn1.Unmarshal(issuer, &parts) // crypto/x509 has parsed it before
		return []string{canonicalName(compound(asn1.TagSequence, parts.Bytes, compound(asn1.TagSet, n.Relative.Bytes)))}
	}
	for _, name := range n.Full {
		text := strconv.Itoa(name.Tag) + " " + string(name.Bytes)
		switch name.Tag {
		case tagDirectoryName:
			text = canonicalName(name.Bytes)
		case tagURI:
			text = canonicalURI(string(name.Bytes))
		case tagDNS, tagEmail:
			text = strings.ToLower(text)
		}
		names = append(names, text)
	}
	return names
}

var percentEscape = lazyregexp.New(`%[0-9a-fA-F]{2}`)

// canonicalURI ignores the case of the scheme, of the host and of escapes, as java.net.URI does.
func canonicalURI(uri string) string {
	if u, err := url.Parse(uri); err == nil && u.Scheme != "" {
		rest := strings.Replace(uri[len(u.Scheme):], u.Host, strings.ToLower(u.Host), 1)
		uri = u.Scheme + rest
	}
	return "URI " + percentEscape.ReplaceAllStringFunc(uri, strings.ToLower)
}
