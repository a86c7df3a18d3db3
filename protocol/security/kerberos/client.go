package kerberos

import (
	"crypto/rand"
	"errors"

	"github.com/jcmturner/gokrb5/v8/iana/chksumtype"
	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/types"

	"github.com/gregorbroker/gregor/protocol/security/sasl"
)

// newClient returns the client's side of one login. The client asks for no AP-REP. The server's wrap token proves the
// same, because its key is new and only the owner of the ticket's service key can decrypt it.
func newClient(t *ticket) (sasl.Client, error) {
	auth, err := newAuthenticator(t)
	if err != nil {
		return nil, err
	}
	request, err := requestToken(t, auth)
	if err != nil {
		return nil, err
	}
	sent := 0
	return func(challenge []byte) ([]byte, error) {
		switch sent++; sent {
		case 1:
			return request, nil
		case 2:
			return chooseLayer(challenge, auth)
		}
		return nil, nil
	}, nil
}

func newAuthenticator(t *ticket) (types.Authenticator, error) {
	auth, err := types.NewAuthenticator(t.client.realm, t.client.wire())
	const noChannelBinding = 16 // the length of the zeros that follow
	auth.Cksum = types.Checksum{CksumType: chksumtype.GSSAPI, Checksum: []byte{0: noChannelBinding, flagsAt: flagIntegrity, checksumBytes - 1: 0}}
	auth.SubKey = types.EncryptionKey{KeyType: t.key.KeyType, KeyValue: make([]byte, len(t.key.KeyValue))}
	rand.Read(auth.SubKey.KeyValue)
	return auth, err
}

func requestToken(t *ticket, auth types.Authenticator) ([]byte, error) {
	req, err := messages.NewAPReq(t.encrypted, t.key, auth)
	if err != nil {
		return nil, err
	}
	raw, err := req.Marshal()
	if err != nil {
		return nil, err
	}
	return frame(apRequest, raw)
}

func chooseLayer(token []byte, auth types.Authenticator) ([]byte, error) {
	offer, err := fromServer.unwrap(token, auth.SubKey)
	if err != nil {
		return nil, err
	}
	if !allowsNoLayer(offer) {
		return nil, errors.New("the server requires that Kerberos signs or encrypts the requests")
	}
	return fromClient.wrap(noSecurityLayer, auth.SubKey, uint32(auth.SeqNumber))
}
