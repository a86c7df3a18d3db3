package tlsconfig

import (
	"bytes"
	"crypto/x509"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/gregorbroker/gregor/internal/textfile"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
)

// maxListsSize is the maximum size of the file with revocation lists, in bytes. It allows about a million entries.
const maxListsSize = 64 << 20

var oidIssuingPoint = asn1.ObjectIdentifier{2, 5, 29, 28}

// revocations are the certificate revocation lists (RFC 5280, 5) of a listener. As in Java, each certificate below the
// trust anchor needs a current list of its issuer. A nil value checks nothing.
type revocations struct {
	content []byte // of the file
	lists   []*revocationList
}

type revocationList struct {
	*x509.RevocationList                 // without its entries
	issuer               string          // the canonical name
	serials              map[string]bool // of the revoked certificates
	scope                issuingPoint
	signers              sync.Map // maps the encoded certificates of CAs to the results of the signature's check
}

// issuingPoint is the extension with which a CA divides its certificates among several lists (RFC 5280, 5.2.5).
type issuingPoint struct {
	Name struct {
		Full []asn1.RawValue `asn1:"optional,tag:0"`
	} `asn1:"optional,tag:0"`
	OnlyUsers      bool           `asn1:"optional,tag:1"`
	OnlyCAs        bool           `asn1:"optional,tag:2"`
	OnlyReasons    asn1.BitString `asn1:"optional,tag:3"`
	Indirect       bool           `asn1:"optional,tag:4"`
	OnlyAttributes bool           `asn1:"optional,tag:5"`
}

// readRevocations returns the lists that a listener's configuration names, or `present` if the file has not changed.
func readRevocations(v *configs.Values, present *revocations) (*revocations, error) {
	key := prop.GregorSSLCRLLocation
	path := v.String(key)
	if path == "" {
		return nil, nil
	}
	content, err := configs.ReadRegularFile(path, maxListsSize)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", key, err)
	}
	if present != nil && bytes.Equal(content, present.content) {
		return present, nil
	}
	r, err := parseRevocations(content)
	if err != nil {
		return nil, fmt.Errorf("%s: %s: %w: write complete lists, all in PEM or all in DER", key, path, err)
	}
	return r, nil
}

func parseRevocations(content []byte) (*revocations, error) {
	encoded, err := splitLists(content)
	if err != nil {
		return nil, err
	}
	r := &revocations{content: content}
	for i, der := range encoded {
		list, err := parseRevocationList(der)
		if err != nil {
			return nil, fmt.Errorf("list %d of %d: %w", i+1, len(encoded), err)
		}
		r.lists = append(r.lists, list)
	}
	return r, nil
}

var errIncompleteList = errors.New("a list is incomplete")

// splitLists returns the lists of a file in DER. It skips no part of a list, because that part may revoke certificates.
func splitLists(content []byte) (encoded [][]byte, err error) {
	text, err := io.ReadAll(textfile.NewReader(bytes.NewReader(content)))
	switch {
	case err != nil:
	case bytes.IndexByte(text, asn1.TagOID) >= 0: // each list in DER has this byte, and no text does
		encoded, err = splitDER(content)
	default:
		encoded, err = splitPEM(text)
	}
	if err == nil && len(encoded) == 0 {
		err = errors.New("the file has no revocation list")
	}
	return encoded, err
}

const pemBegin = "-----BEGIN"

// splitPEM accepts what cat makes of several files: byte order marks, missing line ends, and the CAs' certificates.
// The regular expression of pemBlocks would take seconds for a large list.
func splitPEM(text []byte) (encoded [][]byte, err error) {
	text = bytes.ReplaceAll(text, []byte("\ufeff"), nil)
	text = bytes.ReplaceAll(text, []byte(pemBegin), []byte("\n"+pemBegin))
	blocks := 0
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if blocks++; block.Type != "CERTIFICATE" {
			encoded = append(encoded, block.Bytes)
		}
	}
	lastLine := text[bytes.LastIndexByte(text, '\n')+1:]
	endsInHeader := len(lastLine) > 0 && bytes.HasPrefix([]byte(pemBegin), lastLine)
	// pem.Decode skips invalid blocks.
	hasInvalid := blocks != bytes.Count(text, []byte(pemBegin)) || blocks != bytes.Count(text, []byte("-----END"))
	if endsInHeader || hasInvalid {
		return nil, errIncompleteList
	}
	return encoded, nil
}

func splitDER(rest []byte) (encoded [][]byte, err error) {
	for len(bytes.TrimSpace(rest)) > 0 {
		var list asn1.RawValue
		if rest, err = asn1.Unmarshal(rest, &list); err != nil || list.Tag != asn1.TagSequence {
			return nil, errIncompleteList
		}
		encoded = append(encoded, list.FullBytes)
	}
	return encoded, nil
}

func parseRevocationList(der []byte) (*revocationList, error) {
	parsed, err := parseEitherVersion(der)
	if err != nil {
		return nil, err
	}
	list := &revocationList{RevocationList: parsed, issuer: canonicalName(parsed.RawIssuer), serials: map[string]bool{}}
	for _, e := range parsed.Extensions {
		if e.Id.Equal(oidIssuingPoint) {
			if _, err := asn1.Unmarshal(e.Value, &list.scope); err != nil {
				return nil, errors.New("its issuing distribution point is invalid")
			}
		} else if e.Critical {
			return nil, fmt.Errorf("it is a delta list, or has another unsupported critical extension (%s)", e.Id)
		}
	}
	if s := list.scope; s.Indirect || s.OnlyAttributes || s.OnlyReasons.BitLength > 0 {
		return nil, errors.New("it is indirect, or only for some reasons")
	}
	for _, entry := range parsed.RevokedCertificateEntries {
		list.serials[entry.SerialNumber.String()] = true
	}
	parsed.RevokedCertificateEntries = nil
	return list, nil
}

// parseEitherVersion also reads lists of version 1, which `openssl ca` writes if it has no file with CRL numbers.
// crypto/x509 reads only version 2, which differs in its first field.
func parseEitherVersion(der []byte) (*x509.RevocationList, error) {
	var outer struct{ Signed, Algorithm, Signature asn1.RawValue }
	_, err := asn1.Unmarshal(der, &outer)
	if err != nil || bytes.HasPrefix(outer.Signed.Bytes, []byte{asn1.TagInteger}) {
		return x509.ParseRevocationList(der)
	}
	signed := outer.Signed.FullBytes
	outer.Signed.FullBytes = nil
	outer.Signed.Bytes = slices.Concat([]byte{asn1.TagInteger, 1, 1}, outer.Signed.Bytes)
	if der, err = asn1.Marshal(outer); err != nil {
		return nil, err
	}
	list, err := x509.ParseRevocationList(der)
	if err == nil {
		list.RawTBSRevocationList = signed
	}
	return list, err
}

// check returns an error unless the lists show that no certificate of a path is revoked.
func (r *revocations) check(path []*x509.Certificate, now time.Time) error {
	if r == nil {
		return nil
	}
	for i, c := range path[:len(path)-1] {
		if err := r.checkIssued(c, path[i+1], now); err != nil {
			return err
		}
	}
	return nil
}

func (r *revocations) checkIssued(c, issuer *x509.Certificate, now time.Time) error {
	problem := "is missing"
	for _, list := range r.lists {
		switch {
		case !list.covers(c) || !list.isSignedBy(issuer):
		case list.serials[c.SerialNumber.String()]:
			return fmt.Errorf("the certificate of %s with the serial number %X is revoked", nameOf(c), c.SerialNumber)
		case !list.NextUpdate.IsZero() && now.Before(list.NextUpdate.Add(listSkew)):
			problem = ""
		case problem != "":
			problem = "has expired"
		}
	}
	if problem == "" {
		return nil
	}
	return fmt.Errorf("the revocation list of %s %s: put a current one into the file of %s",
		nameOf(issuer), problem, prop.GregorSSLCRLLocation)
}

// listSkew is the time for which a list is used after its next update was due, as in Java.
const listSkew = 15 * time.Minute

func (l *revocationList) covers(c *x509.Certificate) bool {
	if c.IsCA && l.scope.OnlyUsers || !c.IsCA && l.scope.OnlyCAs {
		return false
	}
	isNamed := func(point asn1.RawValue) bool { return slices.Contains(c.CRLDistributionPoints, string(point.Bytes)) }
	return len(l.scope.Name.Full) == 0 || slices.ContainsFunc(l.scope.Name.Full, isNamed)
}

// isSignedBy keeps its results, because the signature covers the whole list. Only verified CAs get here.
func (l *revocationList) isSignedBy(ca *x509.Certificate) bool {
	if known, ok := l.signers.Load(string(ca.Raw)); ok {
		return known.(bool)
	}
	isSigner := l.issuer == canonicalName(ca.RawSubject) && l.CheckSignatureFrom(ca) == nil
	l.signers.Store(string(ca.Raw), isSigner)
	return isSigner
}

// RevocationsDue returns the earliest expiry of the revocation lists that are in the last tenth of their validity and
// have no successor in the file. It is zero if there is none. A fixed time would not fit: lists are valid for hours or
// for a year.
func (l *Listener) RevocationsDue(now time.Time) (at time.Time) {
	r := l.current.Load().revocations
	if r == nil {
		return at
	}
	for _, list := range r.lists {
		isSuccessor := func(other *revocationList) bool {
			return other.issuer == list.issuer && other.NextUpdate.After(list.NextUpdate) && other.hasScopeOf(list)
		}
		isDue := list.NextUpdate.Sub(now) < list.NextUpdate.Sub(list.ThisUpdate)/10
		if isDue && !slices.ContainsFunc(r.lists, isSuccessor) && (at.IsZero() || list.NextUpdate.Before(at)) {
			at = list.NextUpdate
		}
	}
	return at
}

// RevocationWarnings returns a line for each reason why the lists reject certificates that they should accept, or
// soon will.
func (l *Listener) RevocationWarnings(now time.Time) (out []string) {
	if at := l.RevocationsDue(now); !at.IsZero() {
		verb := "expires"
		if at.Before(now) {
			verb = "has expired"
		}
		out = append(out, l.describe(fmt.Errorf("a revocation list %s at %s: replace the file of %s; without a "+
			"current list, all certificates of its CA are rejected",
			verb, at.UTC().Format(time.RFC3339), prop.GregorSSLCRLLocation)).Error())
	}
	if err := l.checkOwnRevocation(l.current.Load()); err != nil {
		out = append(out, l.describe(fmt.Errorf("nodes cannot connect to each other: %w", err)).Error())
	}
	return out
}

func (l *revocationList) hasScopeOf(other *revocationList) bool {
	return bytes.Equal(extensionOf(l.Extensions, oidIssuingPoint).Value,
		extensionOf(other.Extensions, oidIssuingPoint).Value)
}

// withRevocations returns a copy of g that checks its peers with other lists.
func (g *generation) withRevocations(r *revocations) *generation {
	next := *g
	next.revocations = r
	next.server = g.server.Clone()
	next.server.VerifyConnection = next.verifyClient
	return &next
}

// ReloadRevocations uses new lists whatever the state of the stores is, and even if they revoke the node's own
// certificate. Otherwise the other revoked certificates would still be accepted. After an error the present lists
// remain. Calls must not be concurrent with each other or with Reload.
func (l *Listener) ReloadRevocations(v *configs.Values) (changed bool, err error) {
	now := l.current.Load()
	r, err := readRevocations(v.Listener(l.Name), now.revocations)
	if err != nil {
		return false, l.describe(err)
	}
	if r != now.revocations {
		l.current.Store(now.withRevocations(r))
	}
	return r != now.revocations, nil
}

// checkOwnRevocation returns an error if nodes with these lists would reject the listener's own certificate.
func (l *Listener) checkOwnRevocation(g *generation) error {
	if g.revocations == nil || !l.connectsNodes() || g.selfTest != nil {
		return nil
	}
	for _, own := range g.server.Certificates {
		chain, _ := parseCertificates(own.Certificate) // they were parsed before
		if err := g.verifyPeer(chain, x509.ExtKeyUsageAny, nil); err != nil {
			return err
		}
	}
	return nil
}
