package kerberos

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jcmturner/gokrb5/v8/iana/chksumtype"
	"github.com/jcmturner/gokrb5/v8/iana/flags"
	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/types"
)

// maxTokenBytes is the size of the largest tickets of Active Directory, which contain the groups of the user.
const maxTokenBytes = 64 << 10

// checkedRequest is the first message of a client, after its ticket and its authenticator were checked.
type checkedRequest struct {
	client        name
	sessionKey    types.EncryptionKey
	authenticator types.Authenticator
	mutual        bool // the client wants an AP-REP
}

// wrapKey returns the key of the wrap tokens.
func (r *checkedRequest) wrapKey() types.EncryptionKey {
	if len(r.authenticator.SubKey.KeyValue) > 0 {
		return r.authenticator.SubKey
	}
	return r.sessionKey
}

// check makes the checks of RFC 4120, section 3.2.3. As in Java, the addresses in a ticket are not checked.
//
// The checks of gokrb5 are not used. They take the realm of the client from the authenticator, which the client
// writes itself, so that a user of one realm could act as the user with the same name in another realm.
func (s *Server) check(token []byte, now time.Time) (*checkedRequest, error) {
	req, err := s.decrypt(token)
	if err != nil {
		return nil, err
	}
	ticket, auth := &req.Ticket.DecryptedEncPart, &req.Authenticator
	r := &checkedRequest{client: name{ticket.CName.NameString, ticket.CRealm}, sessionKey: ticket.Key, authenticator: *auth}
	switch claimed := (name{auth.CName.NameString, auth.CRealm}); {
	case !claimed.equal(r.client):
		return nil, fmt.Errorf("the ticket belongs to %s, but the authenticator names %.200s", r.client, claimed)
	case auth.Cksum.CksumType != chksumtype.GSSAPI || len(auth.Cksum.Checksum) < checksumBytes:
		return nil, fmt.Errorf("the authenticator of %s was not made for GSS-API", r.client)
	}
	if err := cmp.Or(s.checkTimes(ticket, auth, now), checkKey(r.wrapKey())); err != nil {
		return nil, fmt.Errorf("%s: %w", r.client, err)
	}
	if !s.replays.add(req.EncryptedAuthenticator.Cipher, auth.CTime.Add(s.skew), now) {
		return nil, fmt.Errorf("the authenticator of %s was used before", r.client)
	}
	r.mutual = auth.Cksum.Checksum[flagsAt]&flagMutual != 0 || req.APOptions.At(flags.APOptionMutualRequired) == 1
	return r, nil
}

func (s *Server) checkTimes(ticket *messages.EncTicketPart, auth *types.Authenticator, now time.Time) error {
	switch {
	case now.Sub(auth.CTime).Abs() > s.skew:
		return fmt.Errorf("the clocks of the client and this node differ by more than %v: synchronize them", s.skew)
	case ticket.Flags.At(flags.Invalid) == 1 || ticket.StartTime.Sub(now) > s.skew:
		return errors.New("the ticket is not valid yet")
	case now.Sub(ticket.EndTime) > s.skew:
		return fmt.Errorf("the ticket has expired at %s", ticket.EndTime.Format(time.RFC3339))
	}
	return nil
}

// decrypt decodes the AP-REQ in a token, and decrypts its ticket and its authenticator.
func (s *Server) decrypt(token []byte) (*messages.APReq, error) {
	if len(token) > maxTokenBytes {
		return nil, fmt.Errorf("the Kerberos token has %d bytes, more than %d", len(token), maxTokenBytes)
	}
	raw, err := unframe(apRequest, token)
	if err != nil {
		return nil, err
	}
	req := &messages.APReq{}
	if withoutPanic(func() error { return req.Unmarshal(raw) }) != nil {
		return nil, errors.New("the Kerberos token contains no valid AP-REQ")
	}
	if err := s.decryptTicket(&req.Ticket); err != nil {
		return nil, err
	}
	key := req.Ticket.DecryptedEncPart.Key
	if err := checkKey(key); err != nil {
		return nil, err
	}
	if withoutPanic(func() error { return req.DecryptAuthenticator(key) }) != nil {
		return nil, errors.New("the authenticator does not belong to the ticket")
	}
	return req, nil
}

// decryptTicket tries all keys of the ticket's encryption type, because the versions in a keytab that was made from a
// password are often not those of the KDC.
func (s *Server) decryptTicket(t *messages.Ticket) error {
	if service := (name{t.SName.NameString, t.Realm}); !service.equalFold(s.name) {
		return fmt.Errorf("the ticket is for %.200s, but this listener is %s: connect to the host name of this principal", service, s.name)
	}
	if !slices.Contains(aesTypes, t.EncPart.EType) {
		return errWeakEncryption(t.EncPart.EType)
	}
	for _, e := range s.keytab.current().Entries {
		if e.Key.KeyType == t.EncPart.EType && withoutPanic(func() error { return t.Decrypt(e.Key) }) == nil {
			return nil
		}
	}
	return fmt.Errorf("no key in %s decrypts the ticket, which names version %d: if the key was changed in the KDC, replace the file", s.keytab.path, t.EncPart.KVNO)
}
