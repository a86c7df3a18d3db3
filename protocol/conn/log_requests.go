package conn

import (
	"time"

	"go.uber.org/zap"
)

// RequestLogger is the name of the logger with a line for each request. It is below Options.Logger.
const RequestLogger = "requests"

// logRequest logs a request whose reply has been written, if the level of the logger is DEBUG. The
// line has no content of the request or of its reply.
func (s *Server) logRequest(c *Call, sent time.Time) {
	if s.requestLog.Core().Enabled(zap.DebugLevel) {
		s.writeRequestLine(c, sent)
	}
}

// writeRequestLine is separate because of its large stack frame. Many replies are written by a new goroutine, whose
// stack would otherwise have to grow.
func (s *Server) writeRequestLine(c *Call, sent time.Time) {
	s.requestLog.Debug("Completed a request",
		zap.Stringer("key", c.Header.Key), zap.Int16("version", c.Header.Version), zap.String("client_id", c.Header.ClientID),
		zap.Stringer("principal", c.Principal()), zap.Stringer("peer", c.Conn.RemoteAddr()), zap.String("listener", c.Listener),
		zap.Int("bytes", c.bodySize), zap.Bool("failed", c.failed), zap.Duration("took", sent.Sub(c.Received)))
}
