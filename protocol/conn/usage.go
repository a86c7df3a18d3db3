package conn

import (
	"net"
	"time"

	"github.com/gregorbroker/gregor/protocol/conn/usage"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/security/principal"
	"github.com/gregorbroker/gregor/protocol/security/sasl"
)

// Usage returns what the clients have done recently, on the listeners that have quotas.
func (s *Server) Usage(wanted extensions.UsageRequest) []extensions.UsagePeriod {
	return s.usage.Report(time.Now(), s.openMeters(), wanted)
}

// TakeUses returns and forgets which clients have used which topics since the last call.
func (s *Server) TakeUses() []usage.TopicUse { return s.usage.TakeUses(s.openMeters()) }

// UsageTotals returns the bytes by user, topic and rack since the start, and forgets the topics that do not exist.
func (s *Server) UsageTotals(exists func(topic string) bool) usage.Totals {
	return s.usage.Totals(s.openMeters(), exists)
}

func (s *Server) openMeters() []*usage.Meter {
	s.mu.Lock()
	defer s.mu.Unlock()
	open := make([]*usage.Meter, 0, len(s.conns))
	for c := range s.conns {
		open = append(open, &c.Usage)
	}
	return open
}

// openMeter leaves out the listeners without quotas: those of controllers, and that of ConnectTrusted.
func (s *Server) openMeter(m *usage.Meter, ln *listener, nc net.Conn) {
	if ln.options.Quotas == nil {
		return
	}
	var user, address string
	if ln.options.Security.Sasl == nil {
		user = principal.Anonymous.Name
	}
	if ip := addrOf(nc); ip.IsValid() {
		address = ip.String()
	}
	m.Open(s.usage, time.Now(), user, address)
}

// countRefusal counts a connection that exceeds the quota of its address.
func (s *Server) countRefusal(ln *listener, nc net.Conn) {
	var m usage.Meter
	s.openMeter(&m, ln, nc)
	m.Count(time.Now(), extensions.RefusedConnections)
	m.Close(time.Now())
}

// countFailedLogin names the connection after the user that its client has claimed to be.
func (c *Conn) countFailedLogin(err error) {
	if user := sasl.ClaimedUser(err); user != "" && c.who.Load() == nil {
		c.Usage.SetUser(user)
	}
	c.Usage.Count(time.Now(), extensions.FailedLogins)
	c.recordError(err)
}

// countUsage counts a call whose reply was written at the time `sent`.
func (c *Conn) countUsage(call *Call, sent time.Time) {
	r := usage.Request{Key: call.Header.Key, BytesIn: call.bodySize, Throttle: call.pause,
		Latency: sent.Sub(call.Received), Failed: call.failed || call.closeConn, ErrorCode: call.errorCode,
		OfBroker: call.Exempt}
	if !call.started.IsZero() {
		r.Handler = call.workTime()
	}
	if call.out != nil {
		r.BytesOut = len(call.out.mem)
	}
	for i := range call.regions {
		r.BytesOut += call.regions[i].Len
	}
	c.Usage.Answered(sent, r)
	if call.isRejected() {
		call.recordRejection()
	}
}
