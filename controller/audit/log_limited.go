package audit

import (
	"net/netip"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/controller/authz"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/frame"
)

// omittedInterval is the time after which the audit log gets the numbers of the omitted entries.
const omittedInterval = 10 * time.Minute

// sharedLimit omits entries of failed logins and refused requests if there are many similar ones.
type sharedLimit struct {
	mu     sync.Mutex // guards the fields below
	counts Limit
	timer  *time.Timer // calls writeOmitted; nil if no entries are counted
}

// Denied is a method of api.Auditor, for brokers and controllers.
func (a *Log) Denied(c *authz.Client, h *frame.Header, op kmsg.ACLOperation, t kmsg.ACLResourceType, name string, by *image.ACL) {
	e := NewEntry(Denied, c, h)
	e.Refuse(op, t, name, by)
	a.appendLimited(c.Host, e)
}

// Login adds an entry for a successful or failed login of a client. The errors of the SASL mechanisms
// contain no secrets.
func (a *Log) Login(r conn.LoginResult) {
	e := Entry{Event: LoggedIn, Host: r.Address.String(), Listener: r.Listener, Mechanism: r.Mechanism}
	if r.Principal.Name != "" {
		e.Principal = r.Principal.String()
	}
	if r.Err == nil {
		a.appendBriefly(e)
		return
	}
	e.Event, e.Error = LoginFailed, r.Err.Error()
	a.appendLimited(r.Address, e)
}

// appendLimited writes an entry, or only counts it if there are many similar entries.
func (a *Log) appendLimited(from netip.Addr, e Entry) {
	a.limit.mu.Lock()
	write := a.limit.counts.Allow(from, &e)
	if a.limit.timer == nil {
		a.limit.timer = time.AfterFunc(omittedInterval, a.writeOmitted)
	}
	a.limit.mu.Unlock()
	if write {
		a.appendBriefly(e)
	}
}

const (
	// auditWait is the longest time for which a login or a refused request waits for its entry.
	auditWait = time.Second
	// maxWaitingEntries limits the entries that wait for a disk that does not answer. Others are missing.
	maxWaitingEntries = 1000
)

// appendBriefly writes an entry, but does not wait for a disk that hangs. Otherwise no client and no
// other node could log in.
func (a *Log) appendBriefly(e Entry) {
	if a.waiting.Add(1) > maxWaitingEntries && a.stalled.Load() {
		a.waiting.Add(-1)
		a.missing.Add(1)
		return
	}
	e.ClientID = strings.Clone(e.ClientID)
	done := make(chan struct{})
	go func() {
		_ = a.append(e, false) // append() counts the error
		a.waiting.Add(-1)
		a.stalled.Store(false)
		close(done)
	}()
	if a.stalled.Load() {
		return
	}
	select {
	case <-done:
	case <-time.After(auditWait):
		if !a.stalled.Swap(true) {
			a.log.Warn("The audit log's disk is not responding; authentication continues, "+
				"but admin changes are blocked", zap.String("file", a.path))
		}
	}
}

// writeOmitted writes the numbers of the entries that were omitted.
func (a *Log) writeOmitted() {
	a.limit.mu.Lock()
	if a.limit.timer != nil {
		a.limit.timer.Stop()
		a.limit.timer = nil
	}
	omitted := a.limit.counts.Omitted()
	a.limit.mu.Unlock()
	for _, e := range omitted {
		_ = a.append(e, false) // append() counts the error
	}
}

// Close writes the numbers of the omitted entries and closes the file. Send must have returned.
func (a *Log) Close() error {
	a.writeOmitted()
	a.mu.Lock()
	defer a.mu.Unlock()
	a.closed = true
	return a.closeFiles()
}
