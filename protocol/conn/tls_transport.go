package conn

import (
	"net"
	"sync"
	"sync/atomic"

	"github.com/gregorbroker/gregor/protocol/security/ktls"
)

// recordSize is the largest content of a TLS record, in bytes.
const recordSize = 16 << 10

// tlsTransport is the TCP connection beneath a tls.Conn. The tls.Conn writes one encrypted record at a
// time. Between the calls of hold() and release(), the transport keeps these records in memory. A
// goroutine that must not block can thus encrypt a whole reply, and then write as much of it as the
// socket accepts.
type tlsTransport struct {
	net.Conn
	act *activity

	mu sync.Mutex // guards the fields below, and the order of the records
	// held contains the records that are not written yet; nil = none.
	held    *block
	holding bool
	// tracker is nil unless the kernel may still take over the encryption. Only the goroutine that writes
	// replies changes this field, so it may read it without the lock.
	tracker  *ktls.Tracker
	inKernel atomic.Bool // the kernel encrypts; may be read without the lock
}

// Write writes encrypted records. If older records are still in memory, it writes them first.
func (t *tlsTransport) Write(p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.inKernel.Load() {
		return 0, t.refuseRecord()
	}
	if t.tracker != nil {
		t.tracker.Count(p)
	}
	if t.holding {
		t.held = t.held.replace(append(t.held.mem, p...))
		return len(p), nil
	}
	if err := t.flushLocked(); err != nil {
		return 0, err
	}
	n, err := t.Conn.Write(p)
	t.act.continueWrite()
	return n, err
}

// hold starts buffering: until release is called, Write keeps the records in memory. It returns false if
// another goroutine is writing. The TLS connection also writes while it reads, for example when the client
// changes its keys. This write blocks while the client does not read.
func (t *tlsTransport) hold() bool {
	if !t.mu.TryLock() {
		return false
	}
	defer t.mu.Unlock()
	if t.held == nil {
		t.held = takeBlock(2 * recordSize)
		t.held.mem = t.held.mem[:0]
	}
	t.holding = true
	return true
}

// release stops the buffering that hold has started. It writes as many of the buffered bytes as the
// socket accepts, and reports whether all were written.
func (t *tlsTransport) release(c *Conn) (all bool, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.holding = false
	c.out.one[0] = t.held.mem
	n, err := c.out.raw.try(c, c.out.one[:])
	c.out.one[0] = nil
	if err == nil && n < len(t.held.mem) {
		t.held.mem = t.held.mem[:copy(t.held.mem, t.held.mem[n:])]
		return false, nil
	}
	t.held.free()
	t.held = nil
	return err == nil, err
}

// flush writes the records that are still in memory.
func (t *tlsTransport) flush() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.flushLocked()
}

func (t *tlsTransport) flushLocked() error {
	if t.held == nil {
		return nil
	}
	_, err := t.Conn.Write(t.held.mem)
	t.held.free()
	t.held = nil
	return err
}

// encrypt writes the pieces in o.store as TLS records. It joins small pieces, because each record
// takes a system call.
func (o *output) encrypt(c *Conn) error {
	if len(o.store) == 1 {
		_, err := c.tls.Write(o.store[0])
		return err
	}
	joined, n := takeBlock(recordSize), 0
	defer joined.free()
	for _, b := range o.store {
		if n > 0 && n+len(b) > recordSize {
			if _, err := c.tls.Write(joined.mem[:n]); err != nil {
				return err
			}
			n = 0
		}
		if len(b) <= recordSize {
			n += copy(joined.mem[n:], b)
		} else if _, err := c.tls.Write(b); err != nil {
			return err
		}
	}
	if n == 0 {
		return nil
	}
	_, err := c.tls.Write(joined.mem[:n])
	return err
}

// tryEncrypted does the work of tryWrite for a connection with TLS. The transport keeps the records
// that the socket does not accept. The next call of send writes these records. If the transport is in use,
// o.store is unchanged, and send writes everything.
func (o *output) tryEncrypted(c *Conn) (all bool, err error) {
	if !c.transport.hold() {
		return false, nil
	}
	o.countBytes(c)
	failed := o.encrypt(c)
	all, err = c.transport.release(c)
	o.reset(c)
	if failed != nil {
		err = failed
	}
	return all, err
}
