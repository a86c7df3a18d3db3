package conn

// Hold delays the reply to a call until something changes. The callback `release` is called when there
// is a reason to answer early: another request has arrived, the connection has ended, or the server
// stops. It is called at most once, from any goroutine. If there already is such a reason, Hold
// returns false and does not call `release`.
//
// A held call has no timer, so the caller must limit the delay. As with Notify, another goroutine may
// finish the call at the same time as `release` is called.
func (c *Call) Hold(release func()) bool { return c.Conn.hold(c, release) }

func (c *Conn) hold(call *Call, release func()) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if call.done || c.ended || c.halfClosed || c.draining || c.waiting && call == c.queue[len(c.queue)-1] {
		return false
	}
	call.notify = func(Event) { release() }
	return true
}

// SetSoftware records the client's name and version from its ApiVersions request (KIP-511).
// Only the goroutine of Handle may call it.
func (c *Conn) SetSoftware(name, version string) {
	c.software.Store(&[2]string{name, version})
	c.Usage.SetSoftware(name + " " + version)
}

// Software returns the client's name and version, or empty strings if it has not sent them
// on this connection. Only the goroutine of Handle may call it.
func (c *Conn) Software() (name, version string) {
	if s := c.software.Load(); s != nil {
		return s[0], s[1]
	}
	return "", ""
}
