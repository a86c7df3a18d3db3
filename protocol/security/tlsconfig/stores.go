package tlsconfig

import (
	"bytes"
	"crypto"
	"crypto/sha1"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"

	"github.com/pavlo-v-chernykh/keystore-go/v4"
)

// The first bytes of JKS and JCEKS files. As in Java, the configured type does not matter: keytool writes
// PKCS12 since Java 9, although the default of ssl.keystore.type is still JKS.
var jksMagic, jceksMagic = []byte{0xfe, 0xed, 0xfe, 0xed}, []byte{0xce, 0xce, 0xce, 0xce}

// storedKey is a private key in a JKS, JCEKS or PKCS12 store.
type storedKey struct {
	pkcs8        []byte
	certificates [][]byte // the chain of the key, and possibly other certificates
}

// javaKeys returns the private keys in a JKS, JCEKS or PKCS12 store, with their certificate chains. Keys that
// crypto/tls cannot use are left out with a warning, unless the store has no other key.
func javaKeys(store []byte, password, keyPassword string) (keys []tls.Certificate, warnings []error, err error) {
	var stored []storedKey
	switch {
	case bytes.HasPrefix(store, jceksMagic):
		stored, err = jceksKeys(store, password, keyPassword)
	case bytes.HasPrefix(store, jksMagic):
		stored, err = jksKeys(store, password, keyPassword)
	default:
		stored, err = pkcs12Keys(store, password, keyPassword)
	}
	for _, k := range stored {
		if c, err := k.parse(); err != nil {
			warnings = append(warnings, fmt.Errorf("a private key cannot be used (%w): replace it by one of type RSA, EC or Ed25519 with its certificate", err))
		} else {
			keys = append(keys, c)
		}
	}
	if len(keys) == 0 && len(warnings) > 0 {
		return nil, nil, warnings[0]
	}
	return keys, warnings, err
}

func (k storedKey) parse() (tls.Certificate, error) {
	key, err := x509.ParsePKCS8PrivateKey(k.pkcs8)
	if err != nil {
		return tls.Certificate{}, err
	}
	certs, unreadable := parseCertificates(k.certificates)
	c, err := certificate(key, certs)
	if err != nil && len(unreadable) > 0 {
		err = unreadable[0]
	}
	return c, err
}

// parseCertificates returns the certificates that crypto/x509 can read, and an error for each of the others.
func parseCertificates(encoded [][]byte) (certs []*x509.Certificate, unreadable []error) {
	for i, der := range encoded {
		if c, err := x509.ParseCertificate(der); err != nil {
			unreadable = append(unreadable, fmt.Errorf("certificate %d of %d: %w", i+1, len(encoded), err))
		} else {
			certs = append(certs, c)
		}
	}
	return certs, unreadable
}

// loadJKS reads a JKS store. It first checks the counts and lengths, because the library allocates as much as they say.
func loadJKS(store []byte, password string) (keystore.KeyStore, error) {
	const version, leastKeySize = "\x00\x00\x00\x02", 2 * sha1.Size // an encrypted key has a salt and a checksum
	ks := keystore.New(keystore.WithOrderedAliases())
	entries, err := readJCEKS(store)
	isShort := func(e storedKey) bool {
		var k encryptedKey
		return e.pkcs8 != nil && (!parseDER(e.pkcs8, &k) || len(k.Data) < leastKeySize)
	}
	if err != nil || string(store[4:8]) != version || slices.ContainsFunc(entries, isShort) {
		return ks, errors.New("the JKS file is damaged")
	}
	return ks, ks.Load(bytes.NewReader(store), []byte(password))
}

func jksKeys(store []byte, password, keyPassword string) (out []storedKey, err error) {
	ks, err := loadJKS(store, password)
	if err != nil {
		return nil, err
	}
	for _, alias := range ks.Aliases() {
		if !ks.IsPrivateKeyEntry(alias) {
			continue
		}
		entry, err := ks.GetPrivateKeyEntry(alias, []byte(keyPassword))
		if err != nil {
			return nil, err
		}
		k := storedKey{pkcs8: entry.PrivateKey}
		for _, c := range entry.CertificateChain {
			k.certificates = append(k.certificates, c.Content)
		}
		out = append(out, k)
	}
	return out, nil
}

// certificate returns a private key with its certificate and the issuers of the certificate. It
// searches certs for these certificates. The order of certs does not matter.
func certificate(key crypto.PrivateKey, certs []*x509.Certificate) (tls.Certificate, error) {
	signer, ok := key.(crypto.Signer)
	if !ok {
		return tls.Certificate{}, fmt.Errorf("a private key of type %T cannot sign", key)
	}
	public, ok := signer.Public().(interface{ Equal(crypto.PublicKey) bool })
	if !ok {
		return tls.Certificate{}, fmt.Errorf("a private key of type %T is not supported", key)
	}
	i := slices.IndexFunc(certs, func(c *x509.Certificate) bool { return public.Equal(c.PublicKey) })
	if i < 0 {
		return tls.Certificate{}, errors.New("no certificate belongs to the private key")
	}
	out := tls.Certificate{PrivateKey: key, Leaf: certs[i]}
	unused := slices.Clone(certs)
	for i >= 0 {
		c := unused[i]
		out.Certificate = append(out.Certificate, c.Raw)
		if IsRoot(c) {
			break
		}
		unused = slices.DeleteFunc(unused, c.Equal) // c may have the name of its issuer
		i = slices.IndexFunc(unused, func(issuer *x509.Certificate) bool { return bytes.Equal(issuer.RawSubject, c.RawIssuer) })
	}
	return out, nil
}

// javaTrusted returns the encoded certificates that a JKS, JCEKS or PKCS12 store trusts. Without a password the
// integrity of the store is not checked, as in Java.
func javaTrusted(store []byte, password string) (out [][]byte, err error) {
	switch {
	case bytes.HasPrefix(store, jceksMagic):
		return jceksTrusted(store, password)
	case !bytes.HasPrefix(store, jksMagic):
		return pkcs12Trusted(store, password)
	}
	if password == "" {
		store = signStore(store, "")
	}
	ks, err := loadJKS(store, password)
	if err != nil {
		return nil, err
	}
	for _, alias := range ks.Aliases() {
		if trusted, err := ks.GetTrustedCertificateEntry(alias); err == nil {
			out = append(out, trusted.Certificate.Content)
		} else if chain, err := ks.GetPrivateKeyEntryCertificateChain(alias); err == nil && len(chain) > 0 {
			out = append(out, chain[0].Content) // Java trusts the store's own certificates too
		}
	}
	return out, nil
}
