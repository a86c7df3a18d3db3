package conn

import (
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"github.com/gregorbroker/gregor/protocol/conn/refusal"
	"github.com/gregorbroker/gregor/protocol/conn/usage"
	"github.com/gregorbroker/gregor/protocol/frame"
	"github.com/gregorbroker/gregor/protocol/security/principal"
)

// Refusals returns the record of the clients that the server has refused or disconnected.
func (s *Server) Refusals() *refusal.Table { return &s.refusals }

// refuse counts and logs a refusal. All refusals pass through here. The peer is nil if it is not known. The caller
// holds no lock.
func (s *Server) refuse(ln *listener, peer net.Addr, client usage.Key, err error) {
	cause := classify(err)
	if tcp, ok := peer.(*net.TCPAddr); ok {
		client.Address = tcp.IP.String()
	}
	if client.User == principal.Anonymous.Name {
		client.User = ""
	}
	event := refusal.Event{Reason: cause.Reason, Listener: ln.name, Client: client, Error: shortened(err.Error()),
		Object: cause.Object}
	isLogged, omitted := s.refusals.Add(event, time.Now())
	if !isLogged {
		return
	}
	fields := []zap.Field{zap.String("reason", cause.Reason.Name), zap.String("listener", ln.name)}
	if peer != nil {
		fields = append(fields, zap.Stringer("peer", peer))
	}
	for _, f := range [][2]string{{"user", client.User}, {"client_id", client.ClientID}, {"error", event.Error}} {
		if f[1] != "" {
			fields = append(fields, zap.String(f[0], f[1]))
		}
	}
	fields = append(fields, cause.Object.Fields()...)
	if unsupported, ok := errors.AsType[*unsupportedError](err); ok {
		fields = append(fields, unsupported.fields()...)
	}
	if omitted > 0 {
		fields = append(fields, zap.Int64("omitted", omitted))
	}
	s.log.Log(ln.levelOf(cause.Reason), cause.Reason.Message, fields...)
}

func (c *Conn) refuse(err error) { c.srv.refuse(c.ln, c.RemoteAddr(), c.Usage.Names(), err) }

// recordError records why a connection ends or waits, unless the client has left or the listener closes.
func (c *Conn) recordError(err error) {
	if !isDisconnect(err) && !c.isRevoked.Load() && !c.srv.isClosing(c.ln) {
		c.refuse(err)
	}
}

// classify also finds a reason for the errors of packages that know no reasons.
func classify(err error) *refusal.Error {
	if known, ok := errors.AsType[*refusal.Error](err); ok {
		return known
	}
	reason := refusal.Other
	switch {
	case errors.Is(err, frame.ErrMalformed), errors.Is(err, frame.ErrTooCostly):
		reason = refusal.Malformed
	case errors.Is(err, io.ErrUnexpectedEOF), errors.As(err, new(*net.OpError)), IsTimeout(err):
		reason = refusal.Broken
	}
	return &refusal.Error{Reason: reason, Err: err}
}

func (ln *listener) levelOf(r *refusal.Reason) zapcore.Level {
	mayBeNode := r.Level == refusal.WarnForNodes && ln.options.Security.ForNodes
	if r.Level == refusal.Warn || mayBeNode {
		return zap.WarnLevel
	}
	return zap.InfoLevel
}

// shortened returns the first 500 characters of a text for the log. Clients choose parts of these texts, for
// example the name of a user that does not exist, and may send half a megabyte before the login.
func shortened(text string) string { return fmt.Sprintf("%.500s", text) }

// ExplainError says more about the error code of the response than the code does. It must precede the reply.
func (c *Call) ExplainError(err *refusal.Error) { c.err = err }

// isRejected reports whether the response has an error that a healthy client does not get.
func (c *Call) isRejected() bool {
	if !c.failed || c.closeConn || c.Exempt {
		return false
	}
	return c.err != nil || c.rejects(c.errorCode)
}

// DoctorClientID is the client id of gregor doctor.
const DoctorClientID = "gregor-doctor"

// recordRejection leaves out the nodes' own clients and doctor, which look for topics that need not exist.
func (c *Call) recordRejection() {
	switch {
	case usage.IsOfNode(c.Header.ClientID), c.Header.ClientID == DoctorClientID:
	case c.err != nil:
		c.Conn.refuse(c.err)
	default:
		err := fmt.Errorf("%v: %s", c.Header.Key, kerr.TypedErrorForCode(c.errorCode).Message)
		c.Conn.refuse(&refusal.Error{Reason: refusal.Rejected, Err: err, Object: c.rejectedObject()})
	}
}
