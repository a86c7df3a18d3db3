package kerberos

import (
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/jcmturner/gofork/encoding/asn1"
	"github.com/jcmturner/gokrb5/v8/asn1tools"
	"github.com/jcmturner/gokrb5/v8/crypto"
	"github.com/jcmturner/gokrb5/v8/iana"
	"github.com/jcmturner/gokrb5/v8/iana/asnAppTag"
	"github.com/jcmturner/gokrb5/v8/iana/keyusage"
	"github.com/jcmturner/gokrb5/v8/iana/msgtype"
	"github.com/jcmturner/gokrb5/v8/messages"

	"github.com/gregorbroker/gregor/protocol/security/principal"
	"github.com/gregorbroker/gregor/protocol/security/sasl"
)

// Server accepts the tickets for one service principal.
type Server struct {
	name    name
	keytab  *keytabFile
	skew    time.Duration
	rules   Rules
	replays *ReplayCache
}

// NewServer returns the server of a principal, such as kafka/host@REALM. It returns an error if the keytab has no AES
// key of this principal. The keytab may be replaced later: each login uses the present one.
func NewServer(c *Config, service, keytabPath string, rules Rules, replays *ReplayCache) (*Server, error) {
	n, err := parseName(service, c.DefaultRealm())
	if err != nil {
		return nil, err
	}
	s := &Server{name: n, keytab: &keytabFile{path: keytabPath, owner: n}, skew: c.clockSkew(), rules: rules, replays: replays}
	if err := s.keytab.load(); err != nil {
		return nil, err
	}
	return s, nil
}

// Start is a sasl.Mechanism.
func (s *Server) Start(io.Reader) sasl.Exchange { return &exchange{server: s} }

// exchange is the server's side of one login:
//
//	client                                    server
//	AP-REQ: ticket and authenticator     →
//	                                     ←    AP-REP              these two only if the client
//	an empty message                     →                        asks for mutual authentication
//	                                     ←    wrap token: the security layers that are offered
//	wrap token: the layer that is chosen →
type exchange struct {
	server  *Server
	request *checkedRequest // nil before the first message
	offered bool
}

// Step implements sasl.Exchange. The last step has no answer.
func (e *exchange) Step(now int64, message []byte) (answer []byte, who *sasl.Identity, err error) {
	switch {
	case e.offered:
		who, err = e.finish(message)
	case e.request == nil:
		answer, err = e.begin(message, time.UnixMilli(now))
	case len(message) > 0:
		err = errors.New("the answer to AP-REP is not empty")
	default:
		answer, err = e.offerLayers()
	}
	return answer, who, err
}

func (e *exchange) begin(token []byte, now time.Time) (answer []byte, err error) {
	if e.request, err = e.server.check(token, now); err != nil {
		return nil, err
	}
	if e.request.mutual {
		return e.request.reply()
	}
	return e.offerLayers()
}

// sequence returns the sequence number of the server's wrap token. Without an AP-REP, clients expect their own.
func (r *checkedRequest) sequence() uint32 { return uint32(r.authenticator.SeqNumber) }

// reply returns the AP-REP, which proves that the server could decrypt the ticket.
func (r *checkedRequest) reply() ([]byte, error) {
	a := &r.authenticator
	part, err := asn1.Marshal(messages.EncAPRepPart{CTime: a.CTime, Cusec: a.Cusec, SequenceNumber: int64(r.sequence())})
	if err != nil {
		return nil, err
	}
	encrypted, err := crypto.GetEncryptedData(asn1tools.AddASNAppTag(part, asnAppTag.EncAPRepPart), r.sessionKey, keyusage.AP_REP_ENCPART, 0)
	if err != nil {
		return nil, err
	}
	reply, err := asn1.Marshal(messages.APRep{PVNO: iana.PVNO, MsgType: msgtype.KRB_AP_REP, EncPart: encrypted})
	if err != nil {
		return nil, err
	}
	return frame(apReply, asn1tools.AddASNAppTag(reply, asnAppTag.APREP))
}

func (e *exchange) offerLayers() ([]byte, error) {
	e.offered = true
	return fromServer.wrap(noSecurityLayer, e.request.wrapKey(), e.request.sequence())
}

// finish checks the client's last message. As in Kafka, an authorization id in it is ignored: librdkafka sends the
// value of a setting there, whose default is not the name of the client.
func (e *exchange) finish(token []byte) (*sasl.Identity, error) {
	client := e.request.client
	choice, err := fromClient.unwrap(token, e.request.wrapKey())
	if err != nil {
		return nil, fmt.Errorf("%s: %w", client, err)
	}
	if !allowsNoLayer(choice) {
		return nil, sasl.Refusal("Authentication failed: Kerberos cannot sign or encrypt requests; use SASL_SSL")
	}
	user, err := e.server.rules.userOf(client)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", sasl.Refusal("Authentication failed: the broker has no user name for "+client.String()), err)
	}
	return &sasl.Identity{Principal: principal.Principal{Type: principal.User, Name: user}}, nil
}
