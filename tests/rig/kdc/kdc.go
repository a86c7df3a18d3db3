// Package kdc is a Kerberos key distribution center for tests that need nothing but Go. It listens on 127.0.0.1,
// and gives every client with a well-formed request the ticket that it asks for. `make interop` uses the KDC of MIT instead.
package kdc

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jcmturner/gofork/encoding/asn1"
	"github.com/jcmturner/gokrb5/v8/crypto"
	"github.com/jcmturner/gokrb5/v8/iana"
	"github.com/jcmturner/gokrb5/v8/iana/errorcode"
	"github.com/jcmturner/gokrb5/v8/iana/etypeID"
	"github.com/jcmturner/gokrb5/v8/iana/keyusage"
	"github.com/jcmturner/gokrb5/v8/iana/msgtype"
	"github.com/jcmturner/gokrb5/v8/iana/nametype"
	"github.com/jcmturner/gokrb5/v8/iana/patype"
	"github.com/jcmturner/gokrb5/v8/keytab"
	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/types"
)

// Realm is the realm of all principals.
const Realm = "EXAMPLE.TEST"

const aes = etypeID.AES256_CTS_HMAC_SHA1_96

// KDC is a running key distribution center.
type KDC struct {
	Config   string       // the path of a krb5.conf for it
	Refusals atomic.Int32 // the number of logins of principals that it does not know

	t        testing.TB
	dir      string
	listener net.Listener

	mu      sync.Mutex
	keys    *keytab.Keytab
	version uint8 // of the latest key
}

// Start starts a KDC, which stops at the end of the test.
func Start(t testing.TB) *KDC {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	k := &KDC{t: t, dir: t.TempDir(), listener: l, keys: keytab.New()}
	t.Cleanup(k.Stop)
	k.Config = k.write("krb5.conf", fmt.Appendf(nil,
		"[libdefaults]\ndefault_realm = %s\nudp_preference_limit = 1\ndns_lookup_kdc = false\n[realms]\n%[1]s = {\nkdc = %s\n}\n", Realm, l.Addr()))
	k.NewKey("krbtgt/" + Realm)
	go k.serve(l)
	return k
}

// AlsoListen opens another TCP port, which is closed at the end of the test.
func (k *KDC) AlsoListen(address string) error {
	l, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	k.t.Cleanup(func() { l.Close() })
	go k.serve(l)
	return nil
}

// Stop closes the KDC's port.
func (k *KDC) Stop() { k.listener.Close() }

// NewKey adds a principal, or replaces its key. It returns the path of the principal's keytab, which has only the new key.
func (k *KDC) NewKey(principal string) string {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.version++
	own := keytab.New()
	err := own.AddEntry(principal, Realm, fmt.Sprint("secret ", k.version), time.Unix(int64(k.version), 0), k.version, aes)
	raw, marshalErr := own.Marshal()
	if err = errors.Join(err, marshalErr); err != nil {
		k.t.Fatal(err)
	}
	k.keys.Entries = append(k.keys.Entries, own.Entries...)
	return k.write(strings.ReplaceAll(principal, "/", "_")+".keytab", raw)
}

// write replaces a file in one step.
func (k *KDC) write(name string, content []byte) string {
	path := filepath.Join(k.dir, name)
	if err := errors.Join(os.WriteFile(path+".new", content, 0o600), os.Rename(path+".new", path)); err != nil {
		k.t.Fatal(err)
	}
	return path
}

func (k *KDC) serve(l net.Listener) {
	for {
		c, err := l.Accept()
		if err != nil {
			return
		}
		var size uint32
		_ = binary.Read(c, binary.BigEndian, &size)
		request, _ := io.ReadAll(io.LimitReader(c, int64(size)))
		if reply, err := k.answer(request); err == nil { // after an error, the client sees a closed connection
			_, _ = c.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(reply))), reply...))
		}
		c.Close()
	}
}

func (k *KDC) answer(request []byte) ([]byte, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if hasEmptySequence(request) {
		return refuseEmptySequence()
	}
	if as := (messages.ASReq{}); as.Unmarshal(request) == nil {
		key, version, err := k.keys.GetEncryptionKey(as.ReqBody.CName, Realm, 0, aes)
		if err != nil {
			return k.refuse(as.ReqBody.SName)
		}
		reply, err := k.issue(as.ReqBody, msgtype.KRB_AS_REP, key, keyusage.AS_REP_ENCPART)
		reply.EncPart.KVNO = version
		raw, marshalErr := (&messages.ASRep{KDCRepFields: reply}).Marshal()
		return raw, errors.Join(err, marshalErr)
	}
	var tgs messages.TGSReq
	var granting messages.APReq
	if err := tgs.Unmarshal(request); err != nil {
		return nil, err
	}
	if err := errors.Join(granting.Unmarshal(tgs.PAData[0].PADataValue), granting.Ticket.DecryptEncPart(k.keys, nil)); err != nil {
		return nil, err
	}
	sessionKey := granting.Ticket.DecryptedEncPart.Key
	authenticator, err := crypto.DecryptEncPart(granting.EncryptedAuthenticator, sessionKey, keyusage.TGS_REQ_PA_TGS_REQ_AP_REQ_AUTHENTICATOR)
	if err != nil {
		return nil, err
	}
	if hasEmptySequence(tgs.PAData[0].PADataValue) || hasEmptySequence(authenticator) {
		return refuseEmptySequence()
	}
	reply, err := k.issue(tgs.ReqBody, msgtype.KRB_TGS_REP, sessionKey, keyusage.TGS_REP_ENCPART_SESSION_KEY)
	raw, marshalErr := (&messages.TGSRep{KDCRepFields: reply}).Marshal()
	return raw, errors.Join(err, marshalErr)
}

// hasEmptySequence reports whether a list in a request is empty. RFC 4120 excludes this for padata, addresses, additional
// tickets and authorization data, and ApacheDS refuses such a request.
func hasEmptySequence(der []byte) bool {
	for len(der) > 0 {
		var v asn1.RawValue
		var err error
		if der, err = asn1.Unmarshal(der, &v); err != nil {
			return false
		}
		isSequence := v.Class == asn1.ClassUniversal && v.Tag == asn1.TagSequence
		if isSequence && len(v.Bytes) == 0 || v.IsCompound && hasEmptySequence(v.Bytes) {
			return true
		}
	}
	return false
}

func refuseEmptySequence() ([]byte, error) {
	service := types.NewPrincipalName(nametype.KRB_NT_SRV_INST, "krbtgt/"+Realm)
	refusal := messages.NewKRBError(service, Realm, errorcode.KRB_ERR_GENERIC, "the request has an empty sequence")
	return refusal.Marshal()
}

// refuse returns the answer to a wrong key.
func (k *KDC) refuse(service types.PrincipalName) ([]byte, error) {
	k.Refusals.Add(1)
	info, errInfo := asn1.Marshal(types.ETypeInfo2{{EType: aes}})
	hints, errHints := asn1.Marshal(types.PADataSequence{{PADataType: patype.PA_ETYPE_INFO2, PADataValue: info}})
	refusal := messages.NewKRBError(service, Realm, errorcode.KDC_ERR_PREAUTH_FAILED, "")
	refusal.EData = hints
	raw, err := refusal.Marshal()
	return raw, errors.Join(errInfo, errHints, err)
}

// issue returns a reply with a ticket that is valid for an hour. The client decrypts the reply with key.
func (k *KDC) issue(req messages.KDCReqBody, kind int, key types.EncryptionKey, usage uint32) (messages.KDCRepFields, error) {
	now := time.Now().UTC()
	end := now.Add(time.Hour)
	reply := messages.KDCRepFields{PVNO: iana.PVNO, MsgType: kind, CRealm: Realm, CName: req.CName}
	part := messages.EncKDCRepPart{Nonce: req.Nonce, Flags: types.NewKrbFlags(), AuthTime: now, StartTime: now, EndTime: end, SRealm: Realm, SName: req.SName}
	var err error
	if reply.Ticket, part.Key, err = messages.NewTicket(req.CName, Realm, req.SName, Realm, part.Flags, k.keys, aes, 0, now, now, end, end); err != nil {
		return reply, err
	}
	raw, err := part.Marshal()
	if err != nil {
		return reply, err
	}
	reply.EncPart, err = crypto.GetEncryptedData(raw, key, usage, 0)
	return reply, err
}
