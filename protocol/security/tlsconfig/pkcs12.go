package tlsconfig

import (
	"bytes"
	"crypto/hmac"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"fmt"
	"slices"
)

// This file reads PKCS12 stores (RFC 7292) as Java does. The library go-pkcs12 reads only stores that have
// either one key or nothing but trusted certificates, and only with one password for everything.
//
// That library also refuses a trust store without a password, and does not show which certificates are marked as
// trusted. The same ciphers decrypt keys in PEM files, because youmark/pkcs8 allocates as much memory as a key with
// scrypt asks for.

// pfx is a PKCS12 file.
type pfx struct {
	Version  int
	Contents contentInfo
	MAC      pkcs12MAC `asn1:"optional"`
}

type contentInfo struct {
	Type    asn1.ObjectIdentifier
	Content asn1.RawValue `asn1:"tag:0,explicit,optional"`
}

type encryptedData struct {
	Version int
	Info    struct {
		Type      asn1.ObjectIdentifier
		Algorithm pkix.AlgorithmIdentifier
		Data      asn1.RawValue `asn1:"tag:0,optional"` // an octet string with another tag
	}
}

// ciphertext returns the encrypted bytes, which BER may divide into pieces. It returns nil if a piece is invalid.
func (e *encryptedData) ciphertext() (joined []byte) {
	data := e.Info.Data
	if !data.IsCompound {
		return data.Bytes
	}
	for pieces, ok := data.Bytes, true; ok && len(pieces) > 0; {
		joined, pieces, ok = appendDER(joined, pieces, 0, true)
	}
	return joined
}

type pkcs12MAC struct {
	Digest struct {
		Algorithm pkix.AlgorithmIdentifier
		Value     []byte
	}
	Salt       []byte
	Iterations int `asn1:"optional,default:1"`
}

// safeBag is one entry of a store, such as a key or a certificate.
type safeBag struct {
	Type       asn1.ObjectIdentifier
	Value      asn1.RawValue `asn1:"tag:0,explicit"`
	Attributes []attribute   `asn1:"set,optional"`
}

// Identifiers of contents, bags and attributes.
const (
	plainContent     = "1.2.840.113549.1.7.1"
	plainKeyBag      = "1.2.840.113549.1.12.10.1.1"
	encryptedKeyBag  = "1.2.840.113549.1.12.10.1.2"
	certificateBag   = "1.2.840.113549.1.12.10.1.3"
	localKeyID       = "1.2.840.113549.1.9.21" // a key and its certificate have the same value
	javaTrustedUsage = "2.16.840.1.113894.746875.1.1"
)

var errNotPKCS12 = errors.New("the file is neither JKS nor PKCS12: convert it with keytool -importkeystore, or set the store's type to PEM for a PEM file")

// readPKCS12 returns the entries of a store. If passwordOptional is true and password is empty, the
// integrity of the store is not checked, and its encrypted parts are left out.
func readPKCS12(store []byte, password string, passwordOptional bool) (bags []safeBag, err error) {
	var file pfx
	var signed []byte
	var parts []contentInfo
	if !parseBER(store, &file) || !parseDER(file.Contents.Content.Bytes, &signed) || !parseBER(signed, &parts) {
		return nil, errNotPKCS12
	}
	withoutPassword := passwordOptional && password == ""
	if file.MAC.Digest.Algorithm.Algorithm != nil && !withoutPassword {
		if err := file.MAC.verify(signed, password); err != nil {
			return nil, err
		}
	}
	for _, part := range parts {
		more, err := part.bags(password)
		if err != nil && !(withoutPassword && errors.Is(err, errWrongPassword)) {
			return nil, err
		}
		bags = append(bags, more...)
	}
	return bags, nil
}

// parseDER reports whether der begins with a value of out's type, and stores the value in out.
func parseDER(der []byte, out any) bool {
	_, err := asn1.Unmarshal(der, out)
	return err == nil
}

func (m *pkcs12MAC) verify(signed []byte, password string) error {
	const pbmac1 = "1.2.840.113549.1.5.14" // RFC 9579
	algorithm := m.Digest.Algorithm
	h := hashes[algorithm.Algorithm.String()]
	var keys [][]byte
	var scheme pbkdf2Scheme
	switch {
	case h != 0 && m.Iterations >= 1 && m.Iterations <= maxIterations:
		for _, secret := range bmpPasswords(password) {
			keys = append(keys, deriveKey(h, forMAC, h.Size(), secret, pbeParameters{Salt: m.Salt, Iterations: m.Iterations}))
		}
	case algorithm.Algorithm.String() == pbmac1 && parseDER(algorithm.Parameters.FullBytes, &scheme):
		key, err := scheme.key(password, 0)
		if h = hashes[scheme.Use.Algorithm.String()]; err != nil || h == 0 || len(key) < 20 { // a short key would match other passwords too
			return errInvalidParameters
		}
		keys = append(keys, key)
	default:
		return fmt.Errorf("gregor does not support the checksum %s: write the store again with keytool -importkeystore", algorithm.Algorithm)
	}
	for _, key := range keys {
		mac := hmac.New(h.New, key)
		if mac.Write(signed); hmac.Equal(mac.Sum(nil), m.Digest.Value) {
			return nil
		}
	}
	return errWrongPassword
}

func (c contentInfo) bags(password string) (bags []safeBag, err error) {
	var plain []byte
	var e encryptedData
	switch {
	case c.Type.String() == plainContent && parseDER(c.Content.Bytes, &plain):
	case parseDER(c.Content.Bytes, &e):
		if plain, err = decrypt(e.Info.Algorithm, e.ciphertext(), password); err != nil {
			return nil, err
		}
	}
	if !parseBER(plain, &bags) {
		return nil, errNotPKCS12
	}
	return bags, nil
}

// attribute returns the encoded value of an attribute, or nil.
func (b safeBag) attribute(id string) []byte {
	for _, a := range b.Attributes {
		if a.Type.String() == id {
			return a.Value.FullBytes
		}
	}
	return nil
}

func (b safeBag) isKey() bool {
	return b.Type.String() == plainKeyBag || b.Type.String() == encryptedKeyBag
}

// key returns the private key of a bag for which isKey is true, in the format PKCS8.
func (b safeBag) key(password string) ([]byte, error) {
	if b.Type.String() == plainKeyBag {
		return b.Value.Bytes, nil
	}
	return decryptKey(b.Value.Bytes, password)
}

// certificate returns the encoded certificate in the bag, or nil if the bag has something else.
func (b safeBag) certificate() []byte {
	var c struct {
		Type asn1.ObjectIdentifier
		Data []byte `asn1:"tag:0,explicit"`
	}
	if b.Type.String() != certificateBag || !parseDER(b.Value.Bytes, &c) {
		return nil
	}
	return c.Data
}

// belongsTo reports whether b is marked as the certificate of the key.
func (b safeBag) belongsTo(key safeBag) bool {
	id := b.attribute(localKeyID)
	return id != nil && key.isKey() && bytes.Equal(id, key.attribute(localKeyID))
}

// pkcs12Keys returns the private keys of a store.
func pkcs12Keys(store []byte, password, keyPassword string) (out []storedKey, err error) {
	bags, err := readPKCS12(store, password, false)
	if err != nil {
		return nil, err
	}
	for _, k := range bags {
		if !k.isKey() {
			continue
		}
		var entry storedKey
		if entry.pkcs8, err = k.key(keyPassword); err != nil {
			return nil, err
		}
		for _, b := range bags {
			if der := b.certificate(); der != nil && b.belongsTo(k) { // the store may also have an older certificate for this key
				entry.certificates = slices.Insert(entry.certificates, 0, der)
			} else if der != nil {
				entry.certificates = append(entry.certificates, der)
			}
		}
		out = append(out, entry)
	}
	return out, nil
}

// pkcs12Trusted returns the certificates that Java trusts: those that keytool has marked as trusted, and
// those of the store's keys. It does not trust the issuers in the chain of a key.
func pkcs12Trusted(store []byte, password string) (out [][]byte, err error) {
	bags, err := readPKCS12(store, password, true)
	for _, b := range bags {
		if der := b.certificate(); der != nil && (b.attribute(javaTrustedUsage) != nil || slices.ContainsFunc(bags, b.belongsTo)) {
			out = append(out, der)
		}
	}
	return out, err
}
