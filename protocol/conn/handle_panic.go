package conn

import (
	"fmt"
	"runtime/debug"
	"time"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/internal/invariant"
	"github.com/gregorbroker/gregor/protocol/apikey"
	"github.com/gregorbroker/gregor/protocol/frame"
)

// handle runs the handler. If the handler panics, the panic is logged with its stack, and the
// connection is closed. If the panic reports a broken invariant, the node ends too, because
// continuing could damage data.
func (c *Conn) handle(call *Call) {
	defer func() {
		p := recover()
		if p == nil {
			return
		}
		violation, broken := p.(invariant.Violation)
		if broken && c.srv.broken == nil {
			panic(p)
		}
		c.srv.counters.Panics.Add(1)
		c.srv.log.Error("Handler panicked; closing its connection", zap.Stringer("key", call.Header.Key),
			zap.Int16("version", call.Header.Version), zap.Any("panic", p), zap.ByteString("stack", debug.Stack()))
		if broken {
			c.srv.broken(violation)
		}
		c.end(fmt.Errorf("panic in handler of %v: %v", call.Header.Key, p))
		c.srv.budget.release(call) // released here, because perhaps no other goroutine will finish the call
	}()
	if call.Header.IsUnknownApiVersions() { // a newer client asks which versions are served
		call.Header.Version = 0
		call.Reply(frame.UnsupportedApiVersions())
		return
	}
	if c.IsRevoked() && !isServedWhenRevoked(call.Header.Key) {
		call.Close(errClosing)
		return
	}
	if c.login != nil && c.handleLogin(call) {
		return
	}
	if c.login == nil && call.Header.Key == apikey.SaslHandshake {
		c.countFailedLogin(errUnexpectedLogin)
	}
	call.started = time.Now()
	c.ln.handler.Handle(call)
	if !call.finished.Load() {
		call.worked.Store(max(int64(time.Since(call.started)), 1)) // 0 means that the handler still runs
	}
}
