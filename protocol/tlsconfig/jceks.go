package tlsconfig

import (
	"bytes"
	"crypto/cipher"
	"crypto/des"
	"crypto/md5"
	"crypto/sha1"
	"crypto/x509/pkix"
	"errors"
	"slices"
)

// jceksReader reads the fields of a JCEKS store. This format is JKS with another encryption of the keys,
// which the library keystore-go lacks.
type jceksReader struct {
	rest      []byte
	truncated bool
}

func (r *jceksReader) take(n uint64) (out []byte) {
	if n > uint64(len(r.rest)) {
		r.rest, r.truncated = nil, true
		return nil
	}
	out, r.rest = r.rest[:n], r.rest[n:]
	return out
}

func (r *jceksReader) number(size uint64) (n uint64) {
	for _, b := range r.take(size) {
		n = n<<8 | uint64(b)
	}
	return n
}

func (r *jceksReader) certificate() []byte {
	r.take(r.number(2)) // the type, X.509
	return r.take(r.number(4))
}

// readJCEKS returns the entries of a store. Private keys remain encrypted, and a trusted certificate is an
// entry without a key.
func readJCEKS(store []byte) (out []storedKey, err error) {
	const privateKey, trustedCertificate = 1, 2
	r := jceksReader{rest: store}
	r.take(8) // the magic number and the version
	for n := r.number(4); n > 0 && !r.truncated; n-- {
		kind := r.number(4)
		r.take(r.number(2) + 8) // the alias and the date
		var entry storedKey
		switch {
		case kind == privateKey:
			entry.pkcs8 = r.take(r.number(4))
			for n := r.number(4); n > 0 && !r.truncated; n-- {
				entry.certificates = append(entry.certificates, r.certificate())
			}
		case kind == trustedCertificate:
			entry.certificates = [][]byte{r.certificate()}
		case !r.truncated: // a secret key is a serialized Java object, whose length is not stored
			return nil, errors.New("gregor cannot read a JCEKS store with secret keys: convert it with keytool -importkeystore -deststoretype PKCS12")
		}
		out = append(out, entry)
	}
	if r.truncated {
		return nil, errors.New("the file is not complete")
	}
	return out, nil
}

// verifyDigest returns an error unless a JCEKS store ends with the digest for the password.
func verifyDigest(store []byte, password string) error {
	if !bytes.Equal(store, signStore(store, password)) {
		return errWrongPassword
	}
	return nil
}

// signStore returns a copy of a JKS or JCEKS store that ends with the digest for the password.
func signStore(store []byte, password string) []byte {
	body, secret := store[:max(0, len(store)-sha1.Size)], bmpPasswords(password)[0]
	h := sha1.New()
	h.Write(secret[:len(secret)-2])
	h.Write([]byte("Mighty Aphrodite")) // Java puts these words between the password and the content
	h.Write(body)
	return h.Sum(slices.Clone(body))
}

func jceksKeys(store []byte, password, keyPassword string) ([]storedKey, error) {
	if err := verifyDigest(store, password); err != nil {
		return nil, err
	}
	keys, err := readJCEKS(store)
	keys = slices.DeleteFunc(keys, func(k storedKey) bool { return k.pkcs8 == nil })
	for i := range keys {
		if keys[i].pkcs8, err = decryptKey(keys[i].pkcs8, keyPassword); err != nil {
			return nil, err
		}
	}
	return keys, err
}

func jceksTrusted(store []byte, password string) (out [][]byte, err error) {
	if err := verifyDigest(store, password); err != nil && password != "" {
		return nil, err
	}
	entries, err := readJCEKS(store)
	for _, e := range entries {
		if len(e.certificates) > 0 {
			out = append(out, e.certificates[0])
		}
	}
	return out, err
}

// pbeWithMD5AndTripleDES is Sun's own encryption of the keys in a JCEKS store.
const pbeWithMD5AndTripleDES = "1.3.6.1.4.1.42.2.19.1"

// jceksCipher returns the cipher and the initialization vector of pbeWithMD5AndTripleDES. Each half of
// the salt gives 16 of their 32 bytes.
func jceksCipher(a pkix.AlgorithmIdentifier, password string) (cipher.Block, []byte, error) {
	p, err := parsePBEParameters(a)
	if err != nil || len(p.Salt) != 8 {
		return nil, nil, errInvalidParameters
	}
	var derived []byte
	for sum := range slices.Chunk(p.Salt, 4) {
		for range p.Iterations {
			next := md5.Sum(slices.Concat(sum, []byte(password)))
			sum = next[:]
		}
		derived = append(derived, sum...)
	}
	block, err := des.NewTripleDESCipher(derived[:24])
	return block, derived[24:], err
}
