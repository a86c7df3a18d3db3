// Package ktls lets the kernel encrypt the data that a TLS server sends (kernel TLS), so that sendfile
// works on TLS connections. crypto/tls still runs the handshake and decrypts all received data.
// docs/internals/decisions/0008-tls.md gives the reasons and the limits.
//
// Invariant: a sequence number is never used twice with the same key. The kernel gets a key only if
// this key decrypts the last record that crypto/tls has sent. The caller sends no later record of
// crypto/tls.
//
// crypto/tls returns neither its key nor its sequence number, so this package derives the key from the key log and
// counts the records. If a later Go behaves differently, connections keep copying.
//
// When a connection is closed, the kernel discards a record that did not fit into the socket's buffer. The client then
// repeats its request.
package ktls

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"crypto/sha512"
	"crypto/subtle"
	"crypto/tls"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"hash"
)

// Sizes and content types of TLS records (RFC 8446, section 5).
const (
	headerSize      = 5
	nonceSize       = 12
	applicationData = 23
)

// maxHandshakeRecords limits the records that a server sends before it uses its key for application
// data. A usual handshake has seven.
const maxHandshakeRecords = 64

// Key is the state with which a server encrypts its next record.
type Key struct {
	aes      []byte // 16 or 32 bytes
	iv       []byte // nonceSize bytes
	sequence uint64
}

// Tracker records the secret of one server connection, and counts the records that it sends.
type Tracker struct {
	secret  secretWriter
	records uint64
}

// Track returns the configuration for one connection, and the Tracker of this connection. Session
// tickets remain valid on all connections of the shared configuration.
func Track(shared *tls.Config) (*tls.Config, *Tracker) {
	t, c := &Tracker{}, shared.Clone()
	c.KeyLogWriter, c.WrapSession, c.UnwrapSession = &t.secret, shared.EncryptTicket, shared.DecryptTicket
	return c, t
}

// secretWriter keeps the server's secret for application data. The key log is the only way to get a
// secret from crypto/tls.
type secretWriter []byte

// Write reads one line of the key log.
func (s *secretWriter) Write(line []byte) (_ int, err error) {
	if f := bytes.Fields(line); len(f) == 3 && string(f[0]) == "SERVER_TRAFFIC_SECRET_0" {
		*s, err = hex.AppendDecode(nil, f[2])
	}
	return len(line), err
}

// Count must be called for every write of crypto/tls. A write consists of whole records.
func (t *Tracker) Count(records []byte) {
	_, n := lastRecord(records)
	t.records += n
}

// lastRecord returns the last of several records, and their number.
func lastRecord(records []byte) (last []byte, n uint64) {
	for ; len(records) >= headerSize; n++ {
		size := min(len(records), headerSize+int(binary.BigEndian.Uint16(records[3:])))
		last, records = records[:size], records[size:]
	}
	return last, n
}

// NextKey returns the key for the next record. The bytes in `sent` must end with the last record that
// was counted. The result is false unless the connection uses TLS 1.3 with AES-GCM, has never changed
// its key, and has last sent application data.
func (t *Tracker) NextKey(suite uint16, sent []byte) (Key, bool) {
	k, err := derive(suite, t.secret)
	last, n := lastRecord(sent)
	if err != nil || n == 0 {
		return Key{}, false
	}
	gcm, err := k.cipher()
	if err != nil {
		return Key{}, false
	}
	// The records of the handshake were counted too, and their number is not known.
	for handshake := range min(t.records, maxHandshakeRecords) {
		k.sequence = t.records - 1 - handshake
		if plain, err := gcm.Open(nil, k.nonce(), last[headerSize:], last[:headerSize]); err == nil {
			k.sequence++
			return k, bytes.HasSuffix(plain, []byte{applicationData})
		}
	}
	return Key{}, false
}

// derive computes the key for the first record (RFC 8446, section 7.3).
func derive(suite uint16, secret []byte) (k Key, err error) {
	var digest func() hash.Hash
	var size int
	switch suite {
	case tls.TLS_AES_128_GCM_SHA256:
		digest, size = sha256.New, 16
	case tls.TLS_AES_256_GCM_SHA384:
		digest, size = sha512.New384, 32
	default:
		return k, errors.ErrUnsupported
	}
	if k.aes, err = expandLabel(digest, secret, "tls13 key", size); err == nil {
		k.iv, err = expandLabel(digest, secret, "tls13 iv", nonceSize)
	}
	return k, err
}

// expandLabel is HKDF-Expand-Label with an empty context (RFC 8446, section 7.1).
func expandLabel(digest func() hash.Hash, secret []byte, label string, size int) ([]byte, error) {
	return hkdf.Expand(digest, secret, string([]byte{0, byte(size), byte(len(label))})+label+"\x00", size)
}

func (k Key) cipher() (cipher.AEAD, error) {
	block, err := aes.NewCipher(k.aes)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCM(block)
}

func (k Key) nonce() []byte {
	n := binary.BigEndian.AppendUint64(make([]byte, nonceSize-8, nonceSize), k.sequence)
	subtle.XORBytes(n, n, k.iv)
	return n
}
