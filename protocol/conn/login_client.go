package conn

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/gregorbroker/gregor/protocol/frame"
	"github.com/gregorbroker/gregor/protocol/security/sasl"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// maxLoginResponse is the largest size of a response during the first login, in bytes.
const maxLoginResponse = 64 << 10

// loginClientID is the client id of the first login.
const loginClientID = "gregor"

// ClientLogin describes how this node logs in to other nodes.
type ClientLogin struct {
	Mechanism string
	// Start begins one login. Kerberos needs the host, because a ticket is valid for only one.
	Start func(ctx context.Context, host string) (sasl.Client, error)
	// AsksVersions is for a peer that may be older than Kafka 2.5. It costs one round trip for each connection.
	AsksVersions bool
}

// session is a connection on which this node has logged in for a limited time. Client and
// Exchange log in again when the time is nearly over (KIP-368).
type session struct {
	net.Conn
	login   *ClientLogin
	host    string
	version int16     // of SaslAuthenticate
	due     time.Time // time of the next login; zero = never
}

// sessionOf returns the session of a connection; nil if it has none.
func sessionOf(nc net.Conn) *session {
	s, _ := nc.(*session)
	return s
}

// isDue reports whether the node must log in again.
func (s *session) isDue() bool { return s != nil && !s.due.IsZero() && time.Now().After(s.due) }

// run performs a login. It calls `do` to send a request and to wait for the response.
func (s *session) run(ctx context.Context, do func(kmsg.Request) (kmsg.Response, error)) error {
	client, err := s.login.Start(ctx, s.host)
	if err != nil {
		return err
	}
	hello := kmsg.NewPtrSASLHandshakeRequest()
	hello.Version, hello.Mechanism = 1, s.login.Mechanism
	resp, err := do(hello)
	if err != nil {
		return err
	}
	if r := resp.(*kmsg.SASLHandshakeResponse); r.ErrorCode != 0 {
		return fmt.Errorf("the peer does not accept the mechanism %s, only %v: %w", hello.Mechanism, r.SupportedMechanisms, kerr.ErrorForCode(r.ErrorCode))
	}
	var challenge []byte
	for {
		message, err := client(challenge)
		if err != nil || message == nil {
			return err
		}
		if challenge, err = s.step(do, message); err != nil {
			return err
		}
	}
}

// step sends one message of the mechanism and returns the answer.
func (s *session) step(do func(kmsg.Request) (kmsg.Response, error), message []byte) (challenge []byte, err error) {
	req := kmsg.NewPtrSASLAuthenticateRequest()
	req.Version, req.SASLAuthBytes = s.version, message
	resp, err := do(req)
	if err != nil {
		return nil, err
	}
	r := resp.(*kmsg.SASLAuthenticateResponse)
	if r.ErrorCode != 0 {
		text := ""
		if r.ErrorMessage != nil {
			text = *r.ErrorMessage
		}
		return nil, fmt.Errorf("%w: %s", kerr.ErrorForCode(r.ErrorCode), text)
	}
	s.due = time.Time{}
	if life := time.Duration(r.SessionLifetimeMillis) * time.Millisecond; life > 0 {
		s.due = time.Now().Add(life * 85 / 100) // Kafka's clients log in again after 85 to 95 % of the session's lifetime
	}
	return append([]byte{}, r.SASLAuthBytes...), nil
}

// LogIn logs in on a new connection to host and returns the connection. Client and Exchange log in again when
// the session is about to expire.
func (l *ClientLogin) LogIn(ctx context.Context, nc net.Conn, host string) (net.Conn, error) {
	stop := context.AfterFunc(ctx, func() { nc.SetDeadline(time.Unix(1, 0)) })
	defer stop()
	s, correlation := &session{Conn: nc, login: l, host: host, version: 2}, int32(0)
	do := func(req kmsg.Request) (kmsg.Response, error) {
		correlation++
		return exchangeLogin(nc, req, correlation)
	}
	if l.AsksVersions {
		resp, err := do(kmsg.NewPtrApiVersionsRequest())
		if err != nil {
			return s, err
		}
		if highest, ok := versionsOf(resp.(*kmsg.ApiVersionsResponse)).Highest(kmsg.NewPtrSASLAuthenticateRequest()); ok {
			s.version = min(s.version, highest)
		}
	}
	return s, s.run(ctx, do)
}

func exchangeLogin(nc net.Conn, req kmsg.Request, correlation int32) (kmsg.Response, error) {
	if _, err := nc.Write(frame.AppendRequest(nil, req, correlation, loginClientID)); err != nil {
		return nil, err
	}
	var head [4]byte
	if _, err := io.ReadFull(nc, head[:]); err != nil {
		return nil, fmt.Errorf("read %s response: %w", kmsg.NameForKey(req.Key()), err)
	}
	size := int(int32(binary.BigEndian.Uint32(head[:])))
	if size < 4 || size > maxLoginResponse {
		return nil, fmt.Errorf("%w: response of %d bytes", ErrFrameSize, size)
	}
	raw := make([]byte, size)
	if _, err := io.ReadFull(nc, raw); err != nil {
		return nil, fmt.Errorf("read %s response: %w", kmsg.NameForKey(req.Key()), err)
	}
	if got := int32(binary.BigEndian.Uint32(raw)); got != correlation {
		return nil, fmt.Errorf("response to request %d is out of order", got)
	}
	return frame.DecodeResponse(req, raw)
}
