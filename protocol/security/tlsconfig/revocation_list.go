package tlsconfig

import (
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"
)

// listSkew is the time for which a list is used before it was issued and after its next update was due, as in Java.
const listSkew = 15 * time.Minute

// revocationList is what a check needs of one list. It refers to no memory of the file, which may be large.
type revocationList struct {
	ThisUpdate, NextUpdate time.Time

	issuer     string // the canonical name
	issuerText string // the name for messages
	keyID      []byte // of the signer; may be empty
	scope      listScope
	entries    revokedEntries
	signature  listSignature
	signers    sync.Map // maps the encoded certificates of CAs to the results of isSignedBy
}

var errInvalidList = errors.New("it is not a valid revocation list")

func parseRevocationList(encoded []byte) (*revocationList, error) {
	signed, entries, withoutEntries, err := takeApart(encoded)
	if err != nil {
		return nil, err
	}
	parsed, err := x509.ParseRevocationList(withoutEntries)
	if err != nil {
		return nil, err
	}
	list := &revocationList{ThisUpdate: parsed.ThisUpdate, NextUpdate: parsed.NextUpdate,
		issuer: canonicalName(parsed.RawIssuer), issuerText: parsed.Issuer.String(), keyID: parsed.AuthorityKeyId,
		signature: newListSignature(parsed, signed)}
	for _, e := range parsed.Extensions {
		if e.Id.Equal(oidIssuingPoint) {
			list.scope, err = parseListScope(e.Value, parsed.RawIssuer)
		} else if e.Critical {
			err = fmt.Errorf("it is a delta list, or has another unsupported critical extension (%s)", e.Id)
		}
		if err != nil {
			return nil, err
		}
	}
	list.entries, err = parseEntries(entries, list.ThisUpdate)
	return list, err
}

// takeApart returns the signed part of a list, its entries, and a copy of the list without them. crypto/x509 would
// need 25 times the size of the entries. The copy has version 2, because crypto/x509 rejects version 1, which
// `openssl ca` writes if it has no file with CRL numbers.
func takeApart(encoded []byte) (signed, entries, withoutEntries []byte, err error) {
	var outer struct{ Signed, Algorithm, Signature asn1.RawValue }
	if _, err := asn1.Unmarshal(encoded, &outer); err != nil {
		return nil, nil, nil, errInvalidList
	}
	var kept []byte
	fields := outer.Signed.Bytes
	if len(fields) > 0 && fields[0] != asn1.TagInteger {
		kept = []byte{asn1.TagInteger, 1, 1}
	}
	for sequences := 0; len(fields) > 0; {
		var field asn1.RawValue
		if fields, err = asn1.Unmarshal(fields, &field); err != nil {
			return nil, nil, nil, errInvalidList
		}
		isSequence := field.Class == asn1.ClassUniversal && field.Tag == asn1.TagSequence
		if isSequence {
			sequences++
		}
		if isSequence && sequences == 3 { // the entries follow the algorithm and the issuer
			entries = field.Bytes
		} else {
			kept = append(kept, field.FullBytes...)
		}
	}
	withoutEntries = compound(asn1.TagSequence, compound(asn1.TagSequence, kept), outer.Algorithm.FullBytes,
		outer.Signature.FullBytes)
	return outer.Signed.FullBytes, entries, withoutEntries, nil
}

// compound returns a sequence or a set in DER.
func compound(tag int, elements ...[]byte) []byte {
	der, _ := asn1.Marshal(asn1.RawValue{Tag: tag, IsCompound: true, Bytes: slices.Concat(elements...)}) // it cannot fail
	return der
}

func (l *revocationList) isFromFuture(now time.Time) bool {
	return now.Add(listSkew).Before(l.ThisUpdate)
}

func (l *revocationList) isCurrent(now time.Time) bool {
	return !l.isFromFuture(now) && now.Before(l.NextUpdate.Add(listSkew))
}

func (l *revocationList) hasScopeOf(other *revocationList) bool {
	return l.issuer == other.issuer && l.scope.encoded == other.scope.encoded
}

// isSignedBy keeps its results, because each handshake needs them. Only verified CAs get here.
func (l *revocationList) isSignedBy(ca *x509.Certificate) bool {
	if known, ok := l.signers.Load(string(ca.Raw)); ok {
		return known.(bool)
	}
	isSigner := l.issuer == canonicalName(ca.RawSubject) && l.signature.isOf(ca)
	l.signers.Store(string(ca.Raw), isSigner)
	return isSigner
}
