package kerberos

import (
	"crypto/rand"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jcmturner/gofork/encoding/asn1"
	"github.com/jcmturner/gokrb5/v8/asn1tools"
	"github.com/jcmturner/gokrb5/v8/crypto"
	"github.com/jcmturner/gokrb5/v8/iana/asnAppTag"
	"github.com/jcmturner/gokrb5/v8/iana/etypeID"
	"github.com/jcmturner/gokrb5/v8/iana/flags"
	"github.com/jcmturner/gokrb5/v8/iana/keyusage"
	"github.com/jcmturner/gokrb5/v8/keytab"
	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/types"

	"github.com/gregorbroker/gregor/protocol/security/sasl"
)

const realm = "EXAMPLE.TEST"

var (
	alice   = name{[]string{"alice"}, realm}
	service = name{[]string{"kafka", "host"}, realm}
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// keysOf returns a keytab with keys of all encryption types, also RC4.
func keysOf(owner name, password string) *keytab.Keytab {
	keys := keytab.New()
	for _, kind := range append(slices.Clone(aesTypes), etypeID.RC4_HMAC) {
		must(0, keys.AddEntry(strings.Join(owner.components, "/"), owner.realm, password, time.Unix(1, 0), 1, kind))
	}
	return keys
}

var serviceKeys = keysOf(service, "service-secret")

func writeFile(t testing.TB, content []byte) string {
	path := filepath.Join(t.TempDir(), "file")
	must(0, os.WriteFile(path, content, 0o600))
	return path
}

func newServer(t testing.TB) *Server {
	rules := must(ParseRules([]string{"DEFAULT"}, realm))
	return must(NewServer(&Config{}, service.String(), writeFile(t, must(serviceKeys.Marshal())), rules, &ReplayCache{}))
}

// order has what a KDC puts into a ticket.
type order struct {
	client, service name
	keys            *keytab.Keytab
	kind            int32
	start, end      time.Time
	invalid         bool
}

func goodOrder() order {
	now := time.Now().UTC()
	return order{client: alice, service: service, keys: serviceKeys, kind: aesTypes[0], start: now, end: now.Add(time.Hour)}
}

func (o order) ticket() *ticket {
	bits := types.NewKrbFlags()
	if o.invalid {
		types.SetFlag(&bits, flags.Invalid)
	}
	serviceKey, _, err := o.keys.GetEncryptionKey(o.service.wire(), o.service.realm, 1, o.kind)
	key := types.EncryptionKey{KeyType: o.kind, KeyValue: make([]byte, len(must(serviceKey, err).KeyValue))}
	rand.Read(key.KeyValue)
	part := must(asn1.Marshal(messages.EncTicketPart{Flags: bits, Key: key, CRealm: o.client.realm, CName: o.client.wire(), AuthTime: o.start, StartTime: o.start, EndTime: o.end}))
	encrypted := must(crypto.GetEncryptedData(asn1tools.AddASNAppTag(part, asnAppTag.EncTicketPart), serviceKey, keyusage.KDC_REP_TICKET, 1))
	return &ticket{client: o.client, encrypted: messages.Ticket{Realm: o.service.realm, SName: o.service.wire(), EncPart: encrypted}, key: key, end: o.end}
}

// logIn runs a login, and returns the user.
func logIn(s *Server, client sasl.Client) (string, error) {
	e := s.Start(nil)
	for challenge := []byte(nil); ; {
		message, err := client(challenge)
		if err != nil {
			return "", err
		}
		answer, who, err := e.Step(time.Now().UnixMilli(), message)
		if err != nil {
			return "", err
		}
		if challenge = answer; who != nil {
			return who.Principal.Name, nil
		}
	}
}

func TestLoginWithEachEncryptionType(t *testing.T) {
	s := newServer(t)
	for _, kind := range aesTypes {
		o := goodOrder()
		o.kind = kind
		if user, err := logIn(s, must(newClient(o.ticket()))); user != "alice" {
			t.Errorf("type %d: user %q, %v", kind, user, err)
		}
	}
}

func TestBadTicketsAreRefused(t *testing.T) {
	other := name{[]string{"http", "host"}, realm}
	for want, change := range map[string]func(*order){
		"has expired":                      func(o *order) { o.end = o.start.Add(-6 * time.Minute) },
		"the ticket is not valid yet":      func(o *order) { o.start = o.start.Add(6 * time.Minute) },
		"not valid yet":                    func(o *order) { o.invalid = true },
		"no key in":                        func(o *order) { o.keys = keysOf(service, "guessed") },
		"the ticket is for http/host":      func(o *order) { o.service, o.keys = other, keysOf(other, "other") },
		"encryption type 23 is not AES":    func(o *order) { o.kind = etypeID.RC4_HMAC },
		"no user name for alice@EVIL.TEST": func(o *order) { o.client.realm = "EVIL.TEST" },
	} {
		o := goodOrder()
		change(&o)
		if _, err := logIn(newServer(t), must(newClient(o.ticket()))); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want an error with %q", err, want)
		}
	}
}

func TestBadAuthenticatorsAreRefused(t *testing.T) {
	for want, change := range map[string]func(*ticket, *types.Authenticator){
		"the authenticator names admin@":    func(_ *ticket, a *types.Authenticator) { a.CName.NameString = []string{"admin"} },
		"the authenticator names alice@HQ":  func(_ *ticket, a *types.Authenticator) { a.CRealm = "HQ" },
		"differ by more than 5m0s":          func(_ *ticket, a *types.Authenticator) { a.CTime = a.CTime.Add(-6 * time.Minute) },
		"synchronize them":                  func(_ *ticket, a *types.Authenticator) { a.CTime = a.CTime.Add(6 * time.Minute) },
		"was not made for GSS-API":          func(_ *ticket, a *types.Authenticator) { a.Cksum.Checksum = a.Cksum.Checksum[:4] },
		"session key has the wrong length":  func(_ *ticket, a *types.Authenticator) { a.SubKey.KeyValue = []byte{1} },
		"encryption type 23 is not AES":     func(_ *ticket, a *types.Authenticator) { a.SubKey.KeyType = etypeID.RC4_HMAC },
		"does not belong to the ticket":     func(t *ticket, _ *types.Authenticator) { t.key.KeyValue[0]++ },
		"which names version 1: if the key": func(t *ticket, _ *types.Authenticator) { t.encrypted.EncPart.Cipher = []byte{1} },
	} {
		ticket := goodOrder().ticket()
		auth := must(newAuthenticator(ticket))
		change(ticket, &auth)
		_, _, err := newServer(t).Start(nil).Step(time.Now().UnixMilli(), must(requestToken(ticket, auth)))
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want an error with %q", err, want)
		}
	}
}

// A recorded login is refused at any later time: first as a replay, and then because it is too old.
func TestReplayedLoginIsRefused(t *testing.T) {
	s, now := newServer(t), time.Now()
	recorded := must(must(newClient(goodOrder().ticket()))(nil))
	if _, err := s.check(recorded, now); err != nil {
		t.Fatal(err)
	}
	for later := time.Duration(0); later < 12*time.Minute; later += 10 * time.Second {
		s.replays.add([]byte(later.String()), now.Add(later), now.Add(later)) // other logins make the cache delete old entries
		if _, err := s.check(recorded, now.Add(later)); err == nil {
			t.Fatalf("accepted again after %v", later)
		}
	}
	if n := len(s.replays.byMinute); n > 3 {
		t.Errorf("the cache keeps the authenticators of %d minutes", n)
	}
}

func TestMutualAuthentication(t *testing.T) {
	ticket, e, now := goodOrder().ticket(), newServer(t).Start(nil), time.Now().UnixMilli()
	auth := must(newAuthenticator(ticket))
	auth.Cksum.Checksum[flagsAt] |= flagMutual
	answer, _, err := e.Step(now, must(requestToken(ticket, auth)))
	var reply messages.APRep
	var part messages.EncAPRepPart
	must(0, reply.Unmarshal(must(unframe(apReply, must(answer, err)))))
	must(0, part.Unmarshal(must(crypto.DecryptEncPart(reply.EncPart, ticket.key, keyusage.AP_REP_ENCPART))))
	if part.CTime.Unix() != auth.CTime.Unix() || part.Cusec != auth.Cusec {
		t.Errorf("AP-REP has the time %v and %d µs, want %v", part.CTime, part.Cusec, auth.CTime)
	}
	answer, _, err = e.Step(now, nil)
	if _, who, err := e.Step(now, must(chooseLayer(must(answer, err), auth))); who == nil {
		t.Error(err)
	}
}

func TestLastMessageOfTheClient(t *testing.T) {
	signed := func(payload string, key types.EncryptionKey) []byte { return must(fromClient.wrap(payload, key, 0)) }
	for what, c := range map[string]struct {
		message  func(offer []byte, key types.EncryptionKey) []byte
		accepted bool
	}{
		"with another user as authorization id": {func(_ []byte, k types.EncryptionKey) []byte { return signed(noSecurityLayer+"admin", k) }, true},
		"rotated": {func(_ []byte, k types.EncryptionKey) []byte {
			m := signed(noSecurityLayer, k)
			m[7] = 12
			return slices.Concat(m[:16], m[20:], m[16:20])
		}, true},
		"the server's own token": {func(offer []byte, _ types.EncryptionKey) []byte { return offer }, false},
		"with another key":       {func([]byte, types.EncryptionKey) []byte { return signed(noSecurityLayer, goodOrder().ticket().key) }, false},
		"chooses encryption":     {func(_ []byte, k types.EncryptionKey) []byte { return signed("\x04\x00\x10\x00", k) }, false},
		"without a checksum": {func([]byte, types.EncryptionKey) []byte {
			return []byte("\x05\x04\x00\xff" + strings.Repeat("\x00", 12) + noSecurityLayer)
		}, false},
		"empty": {func([]byte, types.EncryptionKey) []byte { return nil }, false},
	} {
		ticket, e, now := goodOrder().ticket(), newServer(t).Start(nil), time.Now().UnixMilli()
		auth := must(newAuthenticator(ticket))
		offer, _, err := e.Step(now, must(requestToken(ticket, auth)))
		_, who, err := e.Step(now, c.message(must(offer, err), auth.SubKey))
		if (who != nil) != c.accepted || who != nil && who.Principal.Name != "alice" {
			t.Errorf("%s: %v, %v", what, who, err)
		}
	}
}

func TestClientRefusesServerWithoutTheKey(t *testing.T) {
	ticket := goodOrder().ticket()
	client := must(newClient(ticket))
	must(client(nil))
	if _, err := client(must(fromServer.wrap(noSecurityLayer, ticket.key, 0))); err == nil { // as in an earlier login with this ticket
		t.Error("the client accepts a token that was not made with its new key")
	}
}

func TestErrorOfDamagedKeytabHasNoKey(t *testing.T) {
	raw := must(serviceKeys.Marshal())
	path := writeFile(t, raw[:len(raw)-3])
	if _, err := readKeys(path, service); err == nil || err.Error() != path+" is damaged or is not a keytab: check it with klist -k" {
		t.Errorf("%q", err)
	}
}

// FuzzExchange sends any two messages. It also encrypts any bytes as an authenticator, as every user of the realm can.
func FuzzExchange(f *testing.F) {
	s, ticket := newServer(f), goodOrder().ticket()
	auth := must(newAuthenticator(ticket))
	f.Add(must(requestToken(ticket, auth)), must(fromServer.wrap(noSecurityLayer, auth.SubKey, 0)), false)
	f.Add(must(auth.Marshal()), []byte("\x05\x04\x00\xff\x00\x00\xff\xff12345678"), true)
	f.Fuzz(func(t *testing.T, first, second []byte, encrypt bool) {
		if encrypt {
			req := must(messages.NewAPReq(ticket.encrypted, ticket.key, auth))
			req.EncryptedAuthenticator = must(crypto.GetEncryptedData(first, ticket.key, keyusage.AP_REQ_AUTHENTICATOR, 0))
			first = must(frame(apRequest, must(req.Marshal())))
		}
		e := s.Start(nil)
		for _, message := range [][]byte{first, second} {
			_, who, err := e.Step(time.Now().UnixMilli(), message)
			if who != nil {
				t.Fatalf("logged in as %v without a valid wrap token", who)
			}
			if err != nil {
				return
			}
		}
	})
}
