package kerberos

import (
	"bytes"
	"encoding/asn1"
	"errors"
	"fmt"
	"slices"

	"github.com/jcmturner/gokrb5/v8/crypto"
	"github.com/jcmturner/gokrb5/v8/gssapi"
	"github.com/jcmturner/gokrb5/v8/iana/keyusage"
	"github.com/jcmturner/gokrb5/v8/types"
)

// Beginnings of the tokens that contain Kerberos messages (RFC 4121, section 4.1).
const (
	kerberosOID = "\x06\x09\x2a\x86\x48\x86\xf7\x12\x01\x02\x02"
	apRequest   = kerberosOID + "\x01\x00"
	apReply     = kerberosOID + "\x02\x00"
)

// The checksum field of an authenticator has the flags of GSS-API (RFC 4121, section 4.1.1).
const (
	checksumBytes = 24
	flagsAt       = 20 // position of the lowest byte of the flags
	flagMutual    = 2
	flagIntegrity = 32
)

// noSecurityLayer is the offer and the choice that requests are neither signed nor encrypted (RFC 4752, section 3.3).
const noSecurityLayer = "\x01\x00\x00\x00"

// allowsNoLayer reports whether an offer or a choice contains noSecurityLayer.
func allowsNoLayer(payload []byte) bool {
	return len(payload) >= len(noSecurityLayer) && payload[0]&noSecurityLayer[0] != 0
}

// frame returns the token for a Kerberos message. The kind is apRequest or apReply.
func frame(kind string, message []byte) ([]byte, error) {
	return asn1.Marshal(asn1.RawValue{Class: asn1.ClassApplication, IsCompound: true, Bytes: append([]byte(kind), message...)})
}

// unframe returns the Kerberos message in a token.
func unframe(kind string, token []byte) ([]byte, error) {
	var v asn1.RawValue
	_, err := asn1.Unmarshal(token, &v)
	message, found := bytes.CutPrefix(v.Bytes, []byte(kind))
	if err != nil || v.Class != asn1.ClassApplication || !found {
		return nil, errors.New("the message is not a Kerberos token")
	}
	return message, nil
}

// sender is the side that has made a wrap token.
type sender struct {
	flags byte
	usage uint32
}

var (
	fromClient = sender{0, keyusage.GSSAPI_INITIATOR_SEAL}
	fromServer = sender{1, keyusage.GSSAPI_ACCEPTOR_SEAL}
)

// wrap returns a token with the payload and its checksum (RFC 4121, section 4.2.6.2).
func (s sender) wrap(payload string, key types.EncryptionKey, sequence uint32) ([]byte, error) {
	t := gssapi.WrapToken{Flags: s.flags, SndSeqNum: uint64(sequence), Payload: []byte(payload)}
	if err := t.SetCheckSum(key, s.usage); err != nil {
		return nil, err
	}
	t.EC = uint16(len(t.CheckSum))
	return t.Marshal()
}

// unwrap checks a wrap token and returns its payload. Each side sends only one, so the sequence number is not checked.
func (s sender) unwrap(token []byte, key types.EncryptionKey) ([]byte, error) {
	var t gssapi.WrapToken
	if err := t.Unmarshal(token, s == fromServer); err != nil {
		return nil, fmt.Errorf("invalid wrap token: %w", err)
	}
	if body := token[gssapi.HdrLen:]; len(body) > 0 { // Windows rotates the checksum to the beginning
		n := int(t.RRC) % len(body)
		body = slices.Concat(body[n:], body[:n])
		t.Payload, t.CheckSum = body[:len(t.Payload)], body[len(t.Payload):]
	}
	if valid, _ := t.Verify(key, s.usage); !valid { // the library's error contains the right checksum
		return nil, errors.New("the checksum of the wrap token is wrong")
	}
	return t.Payload, nil
}

// checkKey returns an error if a key is not a complete AES key.
func checkKey(key types.EncryptionKey) error {
	if !slices.Contains(aesTypes, key.KeyType) {
		return errWeakEncryption(key.KeyType)
	}
	if _, err := crypto.GetEncryptedData(nil, key, keyusage.AP_REP_ENCPART, 0); err != nil {
		return errors.New("a session key has the wrong length")
	}
	return nil
}

func errWeakEncryption(kind int32) error {
	return fmt.Errorf("encryption type %d is not AES: enable AES for the client and the service in the KDC", kind)
}

// withoutPanic calls code of gokrb5 that reads foreign bytes. The library panics on some invalid input, such as a
// ciphertext that is shorter than its checksum.
func withoutPanic(f func() error) (err error) {
	defer func() {
		if recover() != nil {
			err = errors.New("invalid Kerberos message")
		}
	}()
	return f()
}
