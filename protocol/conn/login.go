package conn

import (
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/apikey"
	"github.com/gregorbroker/gregor/protocol/conn/refusal"
	"github.com/gregorbroker/gregor/protocol/frame"
	"github.com/gregorbroker/gregor/protocol/security/sasl"
)

// login is the SASL state of a connection. Only the reader uses it.
type login struct {
	sasl.Login
	// withoutRequests is true if the client sends the SASL messages without a Kafka request around them, as clients
	// before Kafka 1.0 do (SaslHandshake version 0).
	withoutRequests bool
	// requestSeen is set after the client has sent an ApiVersions request before the login. As in Kafka, only
	// one such request is answered.
	requestSeen bool
	// hasFailed means that the connection must be closed after its last reply.
	hasFailed bool
}

var errUnexpectedLogin = refusal.LoginFailed.Wrap(errors.New("the peer tries to log in, but this listener has no SASL"))

// errSessionExpired is the error of a request after the end of a session (KIP-368).
var errSessionExpired = refusal.SessionExpired.Wrap(errors.New("the session has expired and the client has not authenticated again"))

// handleLogin handles the requests of a login. It also refuses other requests while the client has not
// logged in. It returns false if the handler must answer the request.
func (c *Conn) handleLogin(call *Call) bool {
	l, key := c.login, call.Header.Key
	switch {
	case l.InProgress():
		c.authenticate(call)
	case key == apikey.SaslHandshake && l.MayBegin(call.Received):
		c.beginLogin(call)
	case !l.LoggedIn() && key == apikey.ApiVersions && !l.requestSeen:
		l.requestSeen = !call.Header.IsUnknownApiVersions()
		return false
	case !l.LoggedIn():
		c.failLogin(call, nil, fmt.Errorf("%v request before the login", key))
	case l.Expired(call.Received):
		call.Close(errSessionExpired)
	case key == apikey.CreateDelegationToken && c.checkRevoked() != nil:
		call.Close(errRevokedRequester)
	default:
		return false
	}
	return true
}

// beginLogin answers SaslHandshake, with which the client selects a mechanism.
func (c *Conn) beginLogin(call *Call) {
	req, err := call.Request()
	if err != nil {
		c.failLogin(call, nil, err)
		return
	}
	r, server := req.(*kmsg.SASLHandshakeRequest), c.ln.options.Security.Sasl()
	resp := r.ResponseKind().(*kmsg.SASLHandshakeResponse)
	resp.SupportedMechanisms = server.Names()
	if err := c.login.Begin(server, r.Mechanism, rand.Reader, call.Received); err != nil {
		resp.ErrorCode = kerr.UnsupportedSaslMechanism.Code
		c.failLogin(call, resp, err)
		return
	}
	c.login.withoutRequests = r.Version == 0
	call.Reply(resp)
}

// authenticate handles a SASL message of the client and sends the answer.
func (c *Conn) authenticate(call *Call) {
	if c.login.withoutRequests {
		answer, _, err := c.stepLogin(call, call.Body)
		switch {
		case err != nil:
			c.failLogin(call, nil, err)
		case answer == nil: // the last message of GSSAPI
			call.NoReply()
		default:
			call.ReplyRegions(append(binary.BigEndian.AppendUint32(nil, uint32(len(answer))), answer...), nil)
		}
		return
	}
	req, err := call.Request()
	r, ok := req.(*kmsg.SASLAuthenticateRequest)
	if !ok {
		c.failLogin(call, outOfOrder(req), errors.Join(err, fmt.Errorf("%v request during the login", call.Header.Key)))
		return
	}
	resp := r.ResponseKind().(*kmsg.SASLAuthenticateResponse)
	answer, session, err := c.stepLogin(call, r.SASLAuthBytes)
	if errors.Is(err, sasl.ErrBusy) { // clients retry only if the connection closes without an answer
		c.failLogin(call, nil, err)
		return
	}
	if err != nil {
		text := c.login.Explain(err)
		resp.ErrorCode, resp.ErrorMessage = kerr.SaslAuthenticationFailed.Code, &text
		c.failLogin(call, resp, err)
		return
	}
	resp.SASLAuthBytes, resp.SessionLifetimeMillis, resp.ErrorMessage = answer, session.Milliseconds(), new(string) // as in Kafka
	call.Reply(resp)
}

// outOfOrder returns the error response to a request that is not allowed in the current state of the
// login. It returns nil for requests that no client library sends in this state.
func outOfOrder(req kmsg.Request) kmsg.Response {
	switch r := req.(type) {
	case *kmsg.SASLHandshakeRequest:
		resp := r.ResponseKind().(*kmsg.SASLHandshakeResponse)
		resp.ErrorCode = kerr.IllegalSaslState.Code
		return resp
	case *kmsg.ApiVersionsRequest:
		resp := r.ResponseKind().(*kmsg.ApiVersionsResponse)
		resp.ErrorCode = kerr.IllegalSaslState.Code
		return resp
	}
	return nil
}

// stepLogin passes one message of the client to the SASL mechanism. After the client has
// authenticated, its later requests belong to the authenticated principal.
func (c *Conn) stepLogin(call *Call, message []byte) (answer []byte, session time.Duration, err error) {
	answer, done, session, err := c.login.Step(message, call.Received)
	if done {
		c.login.withoutRequests = false
		c.SetPrincipal(c.login.Identity().Principal)
		c.identity.Store(c.login.Identity())
		c.setSessionEnd(c.login.End())
		review(c) // the exchange may have read its credential before the last review
		c.SetAuthenticated()
		c.reportLogin(c.login.Mechanism(), nil)
	}
	return answer, session, err
}

// failLogin sends the response, if there is one, after connection.failed.authentication.delay.ms.
// Then the reader closes the connection.
func (c *Conn) failLogin(call *Call, resp kmsg.Response, err error) {
	c.reportLogin(c.login.Mechanism(), refusal.LoginFailed.Wrap(err))
	c.login.hasFailed = true
	time.AfterFunc(c.ln.options.FailedLoginDelay, func() {
		if resp == nil {
			call.Close(errClosing)
			return
		}
		call.Reply(resp)
	})
}

// nextMessage reads a SASL message that the client has sent without a Kafka request around it.
func (c *Conn) nextMessage() (*Call, error) {
	in := &c.in
	if err := c.fillBuffer(4); err != nil {
		return nil, err
	}
	size := int(int32(binary.BigEndian.Uint32(in.buf[in.r:])))
	if size < 0 || size > int(c.maxFrame()) {
		return nil, refusal.LoginFailed.Wrap(fmt.Errorf("%w: SASL message of %d bytes, at most %d", ErrFrameSize, size, c.maxFrame()))
	}
	if err := c.fillBuffer(4 + min(size, minFrame)); err != nil {
		return nil, err
	}
	in.r += 4
	call := &Call{Listener: c.ln.name, Conn: c, Header: frame.Header{Key: apikey.SaslAuthenticate}, bodySize: size}
	var err error
	if size < minFrame {
		call.Body = append(call.Body, in.buf[in.r:in.r+size]...)
		in.r += size
	} else if call.Body, err = c.readFrame(call, size); err != nil {
		call.releaseRequest(c.srv.budget)
		return nil, err
	}
	call.Received = time.Now()
	c.act.complete(call.Received)
	return call, nil
}
