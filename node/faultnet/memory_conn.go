package faultnet

import (
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"time"
)

// window is the number of unread bytes at which a write blocks. It is the largest send buffer of Linux.
const window = 4 << 20

// Link is the quality of the path between two nodes of a network in memory. The zero value has no delay and no limit.
type Link struct {
	Latency        time.Duration // of one direction
	BytesPerSecond int           // of each direction of each connection
	// Shared puts the packets to a node into one queue, as a switch does. The connections of all its shared links then divide the rate.
	Shared bool
}

// packet is the data of one write.
type packet struct {
	data []byte
	due  time.Time
}

// memoryConn is one end of a connection in memory. It waits only for timers and conditions, so the clock of a
// testing/synctest bubble advances meanwhile. Written bytes arrive even if this end is closed first, as through a proxy.
type memoryConn struct {
	net    *Network
	host   *Host // nil for a client
	id     int   // of the node, or Clients, or unknown
	local  *net.TCPAddr
	other  *memoryConn
	dialed link // from the end that has opened the connection

	mu        *sync.Mutex // of both ends; guards the fields below
	changed   sync.Cond
	deadlines [2]time.Time
	timers    [2]*time.Timer
	frozen    bool
	closed    bool
	// These fields describe what this end sends.
	link         Link
	bottleneck   *bottleneck
	blocked      bool
	stalledUntil time.Time
	packets      []packet
	unread       int       // bytes in packets
	sentAt       time.Time // when the link has sent the last packet
	closeDue     time.Time // when the other end learns of Close
}

// join makes a and b the ends of one connection.
func join(a, b *memoryConn) {
	mu := new(sync.Mutex)
	a.other, a.mu, a.changed.L = b, mu, mu
	b.other, b.mu, b.changed.L = a, mu, mu
}

// update applies the present state of the network, and reports whether both ends are closed. Callers hold net.mu.
func (c *memoryConn) update() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.setLink(c.net.links[link{c.id, c.other.id}])
	c.bottleneck = c.net.bottleneckOf(link{c.id, c.other.id})
	c.frozen = c.host.is(frozen)
	c.blocked = c.frozen || c.other.host.is(frozen) || c.net.cuts[link{c.id, c.other.id}] || c.net.drops(c.dialed.from, c.dialed.to)
	if c.host.is(closed) {
		c.close()
	}
	c.wakeBoth()
	return c.closed && c.other.closed
}

// setLink changes the link. The packets that still wait for the old rate are sent at the new one.
func (c *memoryConn) setLink(l Link) {
	old, now := c.link, time.Now()
	if c.link = l; l.BytesPerSecond == old.BytesPerSecond || !c.sentAt.After(now) {
		return
	}
	c.sentAt = now
	for i, p := range c.packets {
		if p.due.After(now.Add(old.Latency)) {
			c.packets[i].due = c.send(len(p.data))
		}
	}
	if c.closed {
		c.closeDue = c.send(0)
	}
}

func (c *memoryConn) wakeBoth() {
	c.changed.Broadcast()
	c.other.changed.Broadcast()
}

// arrival returns the time at which something that this end has sent with the given due time arrives, and whether that has happened.
// The time is zero during a cut.
func (c *memoryConn) arrival(due time.Time) (at time.Time, arrived bool) {
	if c.blocked {
		return time.Time{}, false
	}
	at = latest(due, c.stalledUntil)
	return at, !time.Now().Before(at)
}

func latest(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// usable returns the error with which an operation must end.
func (c *memoryConn) usable(d direction) error {
	switch deadline := c.deadlines[d]; {
	case c.closed:
		return net.ErrClosed
	case !deadline.IsZero() && !time.Now().Before(deadline):
		return os.ErrDeadlineExceeded
	}
	return nil
}

// wait blocks until the connection changes, the deadline passes, or the time `at` has come unless it is zero.
func (c *memoryConn) wait(d direction, at time.Time) {
	if deadline := c.deadlines[d]; at.IsZero() || !deadline.IsZero() && deadline.Before(at) {
		at = deadline
	}
	if at.IsZero() {
		c.changed.Wait()
		return
	}
	if c.timers[d] == nil {
		c.timers[d] = time.AfterFunc(time.Until(at), func() {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.changed.Broadcast()
		})
	}
	c.timers[d].Reset(time.Until(at))
	c.changed.Wait()
	c.timers[d].Stop()
}

func (c *memoryConn) opError(op string, err error) error {
	return &net.OpError{Op: op, Net: "tcp", Source: c.local, Addr: c.other.local, Err: err}
}

// Read implements net.Conn.
func (c *memoryConn) Read(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for from := c.other; ; {
		if err := c.usable(reading); err != nil {
			return 0, c.opError("read", err)
		}
		var at time.Time
		var arrived bool
		if len(from.packets) > 0 {
			if at, arrived = from.arrival(from.packets[0].due); arrived {
				return from.take(p), nil
			}
		} else if from.closed {
			if at, arrived = from.arrival(from.closeDue); arrived {
				return 0, io.EOF
			}
		}
		c.wait(reading, at)
	}
}

// take moves bytes that have arrived to p.
func (c *memoryConn) take(p []byte) (n int) {
	for now := time.Now(); n < len(p) && len(c.packets) > 0 && !now.Before(c.packets[0].due); {
		first := &c.packets[0]
		copied := copy(p[n:], first.data)
		if n, first.data = n+copied, first.data[copied:]; len(first.data) == 0 {
			c.dropFirstPacket()
		}
	}
	if c.unread >= window {
		c.changed.Broadcast()
	}
	c.unread -= n
	return n
}

// dropFirstPacket keeps the array of an emptied queue, because most writes find the queue empty.
func (c *memoryConn) dropFirstPacket() {
	c.packets[0] = packet{}
	if len(c.packets) == 1 {
		c.packets = c.packets[:0]
	} else {
		c.packets = c.packets[1:]
	}
}

// packetBytes bounds a packet, so that a slow link delivers a large write gradually: about ten times a second.
func (l Link) packetBytes() int {
	const least, most = 1460, 64 << 10
	if l.BytesPerSecond == 0 {
		return most
	}
	return min(max(l.BytesPerSecond/10, least), most)
}

// Write implements net.Conn.
func (c *memoryConn) Write(p []byte) (n int, _ error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for {
		err := c.usable(writing)
		var at time.Time
		if reset := false; err == nil && c.other.closed {
			if at, reset = c.other.arrival(c.other.closeDue); reset {
				err = os.NewSyscallError("write", syscall.EPIPE)
			}
		}
		switch {
		case err != nil:
			return n, c.opError("write", err)
		case n == len(p):
			return n, nil
		case c.frozen || c.unread >= window:
			c.wait(writing, at)
		default:
			size := min(len(p)-n, window-c.unread, c.link.packetBytes())
			c.packets = append(c.packets, packet{bytes.Clone(p[n : n+size]), c.send(size)})
			c.unread, n = c.unread+size, n+size
			c.other.changed.Broadcast()
		}
	}
}

// send occupies the link with some bytes, and returns when they are due at the other end.
func (c *memoryConn) send(size int) time.Time {
	c.sentAt = latest(c.sentAt, time.Now())
	if rate := c.link.BytesPerSecond; rate > 0 {
		c.sentAt = c.bottleneck.pass(c.sentAt, time.Duration(size)*time.Second/time.Duration(rate))
	}
	return c.sentAt.Add(c.link.Latency)
}

func (c *memoryConn) close() {
	if !c.closed {
		c.closed, c.closeDue = true, c.send(0)
		c.wakeBoth()
	}
}

// Close implements net.Conn.
func (c *memoryConn) Close() error {
	c.mu.Lock()
	c.close()
	both := c.other.closed
	c.mu.Unlock()
	if both {
		c.net.mu.Lock()
		defer c.net.mu.Unlock()
		delete(c.net.ends, c)
		delete(c.net.ends, c.other)
	}
	return nil
}

func (c *memoryConn) setDeadline(d direction, t time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.deadlines[d] = t
	c.changed.Broadcast()
	return nil
}

// SetReadDeadline implements net.Conn.
func (c *memoryConn) SetReadDeadline(t time.Time) error { return c.setDeadline(reading, t) }

// SetWriteDeadline implements net.Conn.
func (c *memoryConn) SetWriteDeadline(t time.Time) error { return c.setDeadline(writing, t) }

// SetDeadline implements net.Conn.
func (c *memoryConn) SetDeadline(t time.Time) error {
	return errors.Join(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}

// LocalAddr implements net.Conn.
func (c *memoryConn) LocalAddr() net.Addr { return c.local }

// RemoteAddr implements net.Conn.
func (c *memoryConn) RemoteAddr() net.Addr { return c.other.local }
