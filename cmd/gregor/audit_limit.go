package main

import (
	"net/netip"
	"sync"
	"time"

	"github.com/gregorbroker/gregor/controller/audit"
	"github.com/gregorbroker/gregor/controller/authz"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/frame"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// omittedInterval is the time after which the audit log gets the numbers of the omitted entries.
const omittedInterval = 10 * time.Minute

// auditLimit omits entries of failed logins and refused requests if there are many similar ones.
type auditLimit struct {
	mu     sync.Mutex // guards the fields below
	counts audit.Limit
	timer  *time.Timer // calls writeOmitted; nil if no entries are counted
}

// Denied is a method of api.Auditor, for brokers and controllers.
func (a *auditLog) Denied(c *authz.Client, h *frame.Header, op kmsg.ACLOperation, t kmsg.ACLResourceType, name string, by *image.ACL) {
	e := audit.NewEntry(audit.Denied, c, h)
	e.Refuse(op, t, name, by)
	a.appendLimited(c.Host, e)
}

// login adds an entry for a successful or failed login of a client. The errors of the SASL mechanisms
// contain no secrets.
func (a *auditLog) login(r conn.LoginResult) {
	e := audit.Entry{Event: audit.LoggedIn, Host: r.Address.String(), Listener: r.Listener, Mechanism: r.Mechanism}
	if r.Principal.Name != "" {
		e.Principal = r.Principal.String()
	}
	if r.Err == nil {
		_ = a.append(e, false) // append() counts the error
		return
	}
	e.Event, e.Error = audit.LoginFailed, r.Err.Error()
	a.appendLimited(r.Address, e)
}

// appendLimited writes an entry, or only counts it if there are many similar entries.
func (a *auditLog) appendLimited(from netip.Addr, e audit.Entry) {
	a.limit.mu.Lock()
	write := a.limit.counts.Allow(from, &e)
	if a.limit.timer == nil {
		a.limit.timer = time.AfterFunc(omittedInterval, a.writeOmitted)
	}
	a.limit.mu.Unlock()
	if write {
		_ = a.append(e, false) // append() counts the error
	}
}

// writeOmitted writes the numbers of the entries that were omitted.
func (a *auditLog) writeOmitted() {
	a.limit.mu.Lock()
	defer a.limit.mu.Unlock()
	if a.limit.timer != nil {
		a.limit.timer.Stop()
		a.limit.timer = nil
	}
	for _, e := range a.limit.counts.Omitted() {
		_ = a.append(e, false) // append() counts the error
	}
}

func (a *auditLog) close() error {
	if a == nil {
		return nil
	}
	a.writeOmitted()
	a.mu.Lock()
	defer a.mu.Unlock()
	a.closed = true
	return a.closeFiles()
}
