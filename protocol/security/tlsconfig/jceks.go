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

	"github.com/gregorbroker/gregor/internal/bytereader"
)

// This file reads JCEKS stores. This format is JKS with another encryption of the keys, which the library
// keystore-go lacks.

// readJCEKS returns the entries of a store. Private keys remain encrypted, and a trusted certificate is an
// entry without a key. Secret keys are left out, because TLS does not use them.
func readJCEKS(store []byte) (out []storedKey, err error) {
	const privateKey, trustedCertificate, secretKey = 1, 2, 3
	r := bytereader.New(store)
	r.Take(8) // the magic number and the version
	for n := r.Number(4); n > 0 && !r.Failed(); n-- {
		kind := r.Number(4)
		r.Take(r.Number(2) + 8) // the alias and the date
		switch kind {
		case privateKey:
			entry := storedKey{pkcs8: r.Take(r.Number(4))}
			for n := r.Number(4); n > 0 && !r.Failed(); n-- {
				entry.certificates = append(entry.certificates, readCertificate(r))
			}
			out = append(out, entry)
		case trustedCertificate:
			out = append(out, storedKey{certificates: [][]byte{readCertificate(r)}})
		case secretKey:
			skipSecretKey(r)
		default:
			r.Fail()
		}
	}
	if r.Failed() {
		return nil, errors.New("the file is not complete, or has an entry of an unknown form: convert it with keytool -importkeystore -deststoretype PKCS12")
	}
	return out, nil
}

func readCertificate(r *bytereader.Reader) []byte {
	r.Take(r.Number(2)) // the type, X.509
	return r.Take(r.Number(4))
}

// sealedObjectHeader is the beginning of every secret key that OpenJDK writes. It describes the classes in
// the format of Java's object serialization.
const sealedObjectHeader = "\xac\xed\x00\x05" +
	"sr\x00\x33com.sun.crypto.provider.SealedObjectForKeyProtector\xcd\x57\xca\x59\xe7\x30\xbb\x53\x02\x00\x00x" +
	"r\x00\x19javax.crypto.SealedObject\x3e\x36\x3d\xa6\xc3\xb7\x54\x70\x02\x00\x04" +
	"[\x00\x0dencodedParamst\x00\x02[B" +
	"[\x00\x10encryptedContentq\x00\x7e\x00\x02" +
	"L\x00\x09paramsAlgt\x00\x12Ljava/lang/String;" +
	"L\x00\x07sealAlgq\x00\x7e\x00\x03xp"

// skipSecretKey skips a serialized Java object of the class SealedObject, whose length is not stored. It accepts
// only this one class, and creates no objects.
func skipSecretKey(r *bytereader.Reader) {
	const newString, reference = 't', 'q'
	r.Expect(sealedObjectHeader)
	r.Expect("ur\x00\x02[B\xac\xf3\x17\xf8\x06\x08\x54\xe0\x02\x00\x00xp") // an array of the class byte[]
	r.Take(r.Number(4))                                                    // encodedParams
	r.Expect("uq\x00\x7e\x00\x05")                                         // another array of this class
	r.Take(r.Number(4))                                                    // encryptedContent
	for range 2 {                                                          // paramsAlg and sealAlg
		switch r.Number(1) {
		case newString:
			r.Take(r.Number(2))
		case reference: // both fields have the same String object
			r.Take(4)
		default:
			r.Fail()
		}
	}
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
