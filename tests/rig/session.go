package rig

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/security/sasl"
	"github.com/gregorbroker/gregor/tests/rig/loopback"
)

// Session is a connection that authenticates only when the test calls logIn.
type Session struct {
	T *testing.T
	*conn.Exchange
}

// OpenSession connects to an address, without a login.
func OpenSession(t *testing.T, address string) *Session {
	nc, err := loopback.Dial(address)
	Must(t, err)
	t.Cleanup(func() { _ = nc.Close() })
	return &Session{t, conn.NewExchange(nc, "session")}
}

// LogIn authenticates, for the first time or again. It returns the time until the session ends.
func (s *Session) LogIn(mechanism string, client sasl.Client) (life time.Duration, err error) {
	hello := kmsg.NewPtrSASLHandshakeRequest()
	hello.Version, hello.Mechanism = 1, mechanism
	if _, err := s.Do(Context(s.T), hello); err != nil {
		return 0, err
	}
	for challenge := []byte(nil); ; {
		message, err := client(challenge)
		if err != nil || message == nil {
			return life, err
		}
		req := kmsg.NewPtrSASLAuthenticateRequest()
		req.Version, req.SASLAuthBytes = 2, message
		resp, err := s.Do(Context(s.T), req)
		if err != nil {
			return 0, err
		}
		r := resp.(*kmsg.SASLAuthenticateResponse)
		if err := kerr.ErrorForCode(r.ErrorCode); err != nil {
			return 0, err
		}
		life, challenge = time.Duration(r.SessionLifetimeMillis)*time.Millisecond, append([]byte{}, r.SASLAuthBytes...)
	}
}
