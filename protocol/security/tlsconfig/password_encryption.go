package tlsconfig

import (
	"crypto"
	"crypto/aes"
	"crypto/cipher"
	"crypto/des"
	"crypto/md5"
	"crypto/pbkdf2"
	"crypto/rc4"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"fmt"
	"math/big"
	"slices"
	"unicode/utf16"
)

// pbes2 is the encryption that Java and OpenSSL use by default (RFC 8018, section 6.2).
const pbes2 = "1.2.840.113549.1.5.13"

// pkcs12Ciphers are the older encryptions of RFC 7292, appendix C. Java 8 writes them into PKCS12 stores.
// PEM files for Kafka have them too, because Kafka with Java 17 cannot read PBES2 there.
var pkcs12Ciphers = map[string]struct {
	keySize int
	create  func(key []byte) (cipher.Block, error)
}{
	"1.2.840.113549.1.12.1.3": {24, des.NewTripleDESCipher},
	"1.2.840.113549.1.12.1.5": {16, newRC2},
	"1.2.840.113549.1.12.1.6": {5, newRC2},
}

// rc4KeySizes has the size of the key, in bytes, for the two stream ciphers of RFC 7292, appendix C.
var rc4KeySizes = map[string]int{"1.2.840.113549.1.12.1.1": 16, "1.2.840.113549.1.12.1.2": 5}

// aesKeySizes has the size of the key, in bytes, for AES in CBC mode.
var aesKeySizes = map[string]int{"2.16.840.1.101.3.4.1.2": 16, "2.16.840.1.101.3.4.1.22": 24, "2.16.840.1.101.3.4.1.42": 32}

// hashes has the hash functions by their own identifier, and by that of their HMAC.
var hashes = map[string]crypto.Hash{
	"1.3.14.3.2.26": crypto.SHA1, "1.2.840.113549.2.7": crypto.SHA1,
	"2.16.840.1.101.3.4.2.4": crypto.SHA224, "1.2.840.113549.2.8": crypto.SHA224,
	"2.16.840.1.101.3.4.2.1": crypto.SHA256, "1.2.840.113549.2.9": crypto.SHA256,
	"2.16.840.1.101.3.4.2.2": crypto.SHA384, "1.2.840.113549.2.10": crypto.SHA384,
	"2.16.840.1.101.3.4.2.3": crypto.SHA512, "1.2.840.113549.2.11": crypto.SHA512,
}

// maxIterations limits the time to read a key. Keys from OpenSSL have 2048 iterations, and those from Java 10,000.
const maxIterations = 10_000_000

var (
	errWrongPassword     = errors.New("the password is wrong, or the file is damaged")
	errInvalidParameters = errors.New("invalid encryption parameters")
)

// encryptedKey is a private key in the format PKCS8, with encryption.
type encryptedKey struct {
	Algorithm pkix.AlgorithmIdentifier
	Data      []byte
}

type pbeParameters struct {
	Salt       []byte
	Iterations int
	KeySize    int                      `asn1:"optional"` // only for PBKDF2
	HMAC       pkix.AlgorithmIdentifier `asn1:"optional"` // only for PBKDF2
}

func parsePBEParameters(a pkix.AlgorithmIdentifier) (p pbeParameters, err error) {
	_, err = asn1.Unmarshal(a.Parameters.FullBytes, &p)
	if err != nil || p.Iterations < 1 || p.Iterations > maxIterations || p.KeySize < 0 || p.KeySize > 1024 {
		return p, errInvalidParameters
	}
	return p, nil
}

// pbkdf2Scheme has the parameters of PBES2 and of PBMAC1: PBKDF2 derives the key for a cipher or an HMAC.
type pbkdf2Scheme struct{ Derivation, Use pkix.AlgorithmIdentifier }

// key derives a key of size bytes. If size is 0, the parameters have the size.
func (s pbkdf2Scheme) key(password string, size int) ([]byte, error) {
	p, err := parsePBEParameters(s.Derivation)
	if err != nil {
		return nil, err
	}
	h := crypto.SHA1
	if p.HMAC.Algorithm != nil {
		h = hashes[p.HMAC.Algorithm.String()]
	}
	if h == 0 || s.Derivation.Algorithm.String() != "1.2.840.113549.1.5.12" {
		return nil, errInvalidParameters
	}
	if size == 0 {
		size = p.KeySize
	}
	return pbkdf2.Key(h.New, password, p.Salt, p.Iterations, size)
}

// decryptKey decrypts an encoded encryptedKey of a store.
func decryptKey(der []byte, password string) (plain []byte, err error) {
	var k encryptedKey
	if _, err = asn1.Unmarshal(der, &k); err == nil {
		plain, err = decrypt(k.Algorithm, k.Data, password)
	}
	if err != nil {
		return nil, fmt.Errorf("private key (ssl.key.password): %w", err)
	}
	return plain, nil
}

// decrypt decrypts one sequence in the encoding BER, and returns it in the encoding DER.
func decrypt(a pkix.AlgorithmIdentifier, data []byte, password string) ([]byte, error) {
	decryptBytes := decryptCBC
	if rc4KeySizes[a.Algorithm.String()] != 0 {
		decryptBytes = decryptRC4
	}
	for _, secret := range bmpPasswords(password) {
		plain, err := decryptBytes(a, data, password, secret)
		if err != nil {
			return nil, err
		}
		if der, rest, ok := appendDER(nil, plain, 0, false); ok && len(rest) == 0 && der[0] == tagSequence {
			return der, nil
		}
	}
	return nil, errWrongPassword
}

// decryptCBC decrypts data with a block cipher, and removes the padding. The result is empty if the padding is invalid.
func decryptCBC(a pkix.AlgorithmIdentifier, data []byte, password string, secret []byte) ([]byte, error) {
	block, iv, err := passwordCipher(a, password, secret)
	if err != nil {
		return nil, err
	}
	if size := block.BlockSize(); len(iv) != size || len(data) == 0 || len(data)%size != 0 {
		return nil, errInvalidParameters
	}
	plain := make([]byte, len(data))
	cipher.NewCBCDecrypter(block, iv).CryptBlocks(plain, data)
	padding := int(plain[len(plain)-1])
	if padding == 0 || padding > len(plain) {
		return nil, nil
	}
	return plain[:len(plain)-padding], nil
}

func decryptRC4(a pkix.AlgorithmIdentifier, data []byte, _ string, secret []byte) ([]byte, error) {
	p, err := parsePBEParameters(a)
	if err != nil {
		return nil, err
	}
	stream, err := rc4.NewCipher(deriveKey(crypto.SHA1, forKey, rc4KeySizes[a.Algorithm.String()], secret, p))
	if err != nil {
		return nil, err
	}
	plain := make([]byte, len(data))
	stream.XORKeyStream(plain, data)
	return plain, nil
}

// passwordCipher returns the cipher and the initialization vector. The argument secret is from bmpPasswords.
func passwordCipher(a pkix.AlgorithmIdentifier, password string, secret []byte) (block cipher.Block, iv []byte, err error) {
	const pbeWithMD5AndDES = "1.2.840.113549.1.5.3" // the default of OpenSSL 1.0 (RFC 8018, section 6.1)
	name := a.Algorithm.String()
	switch name {
	case pbes2:
		return pbes2Cipher(a, password)
	case pbeWithMD5AndTripleDES:
		return jceksCipher(a, password)
	}
	c, known := pkcs12Ciphers[name]
	if !known && name != pbeWithMD5AndDES {
		return nil, nil, unsupportedEncryption(a)
	}
	p, err := parsePBEParameters(a)
	if err != nil {
		return nil, nil, err
	}
	if known {
		block, err = c.create(deriveKey(crypto.SHA1, forKey, c.keySize, secret, p))
		return block, deriveKey(crypto.SHA1, forIV, des.BlockSize, secret, p), err
	}
	sum := md5.Sum(append([]byte(password), p.Salt...))
	for range p.Iterations - 1 {
		sum = md5.Sum(sum[:])
	}
	block, err = des.NewCipher(sum[:8])
	return block, sum[8:], err
}

func pbes2Cipher(a pkix.AlgorithmIdentifier, password string) (cipher.Block, []byte, error) {
	var s pbkdf2Scheme
	if _, err := asn1.Unmarshal(a.Parameters.FullBytes, &s); err != nil {
		return nil, nil, errInvalidParameters
	}
	const tripleDES = "1.2.840.113549.3.7" // the default of openssl req
	size, create := aesKeySizes[s.Use.Algorithm.String()], aes.NewCipher
	if s.Use.Algorithm.String() == tripleDES {
		size, create = 24, des.NewTripleDESCipher
	}
	if size == 0 {
		return nil, nil, unsupportedEncryption(s.Use)
	}
	key, err := s.key(password, size)
	if err != nil {
		return nil, nil, err
	}
	block, err := create(key)
	return block, s.Use.Parameters.Bytes, err
}

func unsupportedEncryption(a pkix.AlgorithmIdentifier) error {
	return fmt.Errorf("gregor does not support the encryption %s: write the file again with AES, the default of keytool and openssl", a.Algorithm)
}

// bmpPasswords returns the password in UTF-16 with a final zero. For the empty password, some programs
// leave out this zero, so it has two encodings.
func bmpPasswords(password string) [][]byte {
	var secret []byte
	for _, unit := range append(utf16.Encode([]rune(password)), 0) {
		secret = append(secret, byte(unit>>8), byte(unit))
	}
	if password == "" {
		return [][]byte{secret, nil}
	}
	return [][]byte{secret}
}

// The purposes of deriveKey.
const (
	forKey byte = iota + 1
	forIV
	forMAC
)

// deriveKey derives size bytes from a password (RFC 7292, appendix B.2).
func deriveKey(hash crypto.Hash, purpose byte, size int, secret []byte, p pbeParameters) (out []byte) {
	h := hash.New()
	v := h.BlockSize()
	input := append(repeat(p.Salt, v), repeat(secret, v)...)
	for len(out) < size {
		sum := slices.Concat(repeat([]byte{purpose}, v), input)
		for range p.Iterations {
			h.Reset()
			h.Write(sum)
			sum = h.Sum(sum[:0])
		}
		out = append(out, sum...)
		add := new(big.Int).SetBytes(repeat(sum, v)[:v])
		add.Add(add, big.NewInt(1))
		for i := 0; i < len(input); i += v { // each block is a number modulo 2^(8v)
			n := new(big.Int).SetBytes(input[i : i+v])
			n.Add(n, add).SetBit(n, 8*v, 0).FillBytes(input[i : i+v])
		}
	}
	return out[:size]
}

// repeat repeats the bytes of b until the length is a multiple of size.
func repeat(b []byte, size int) []byte {
	out := make([]byte, (len(b)+size-1)/size*size)
	for i := range out {
		out[i] = b[i%len(b)]
	}
	return out
}
