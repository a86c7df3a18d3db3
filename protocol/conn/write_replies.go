package conn

import (
	"io"
	"net"
	"slices"
	"time"
)

// maxBatch is the largest number of replies that are written together.
const maxBatch = 64

// output is the write side of a connection. Only the goroutine that has set Conn.writing
// uses it.
type output struct {
	batch    []*Call
	began    time.Time   // when the write of the current batch began
	store    [][]byte    // pieces for the next writev
	vec      net.Buffers // the argument of writev; it is a field, because a local variable would be allocated for each call
	copies   []*block    // memory with the copies of regions; the field store refers to it
	copied   int         // total size of these copies in bytes
	raw      rawWriter
	verified verifiedPart // of the region that is being written
	one      [1][]byte    // the argument of raw.try for encrypted records
}

// flush writes the replies at the head of the queue. It stops at the first call that has no reply yet.
// The caller must have set c.writing to true, and flush sets it to false.
func (c *Conn) flush() { c.flushFrom(c.takeBatch(0)) }

// flushFrom does the work of flush. The caller has already taken the first batch from the queue.
func (c *Conn) flushFrom(batch []*Call) {
	for len(batch) > 0 {
		if batch[0].closeConn {
			err := batch[0].err
			if !batch[0].Received.IsZero() { // otherwise the call is no request
				c.countUsage(batch[0], time.Now())
			}
			c.stopWriting()
			c.end(err)
			return
		}
		c.out.began = c.act.writeProgress()
		if batch = c.finishBatch(batch, c.out.write(c, batch)); batch == nil {
			return
		}
	}
}

// finishBatch releases the replies of a written batch and returns the next batch, or nil if there is
// none. If err is not nil, finishBatch ends the connection and returns nil.
func (c *Conn) finishBatch(batch []*Call, err error) []*Call {
	c.act.writeEnds()
	if err != nil {
		reportReadError(err) // first, so that the client's retry finds the file's owner informed
	}
	size, sent := 0, time.Now()
	for i, call := range batch {
		if call.out != nil {
			size += len(call.out.mem)
		}
		c.srv.requests.count(call, c.out.began, sent)
		c.srv.logRequest(call, sent)
		c.countUsage(call, sent)
		call.releaseReply()
		batch[i] = nil
	}
	if err != nil {
		c.stopWriting()
		c.end(err)
		return nil
	}
	return c.takeBatch(size)
}

// tryFlush does the work of flush for goroutines that must not block. It writes small replies with one
// non-blocking write. Another goroutine writes large replies, and the bytes that the socket did not
// accept.
func (c *Conn) tryFlush() {
	batch := c.takeBatch(0)
	if len(batch) == 0 {
		return
	}
	if !small(batch) || slices.ContainsFunc(batch, (*Call).isRejected) { // a rejection is logged, which may block
		go c.flushFrom(batch)
		return
	}
	c.out.began = c.act.writeProgress()
	if err := c.out.gather(c, batch); err != nil {
		c.out.reset(c)
		go c.finishBatch(batch, err)
		return
	}
	all, err := c.out.tryWrite(c)
	if !all && err == nil {
		go c.flushRest(batch)
		return
	}
	c.out.reset(c)
	if err != nil { // after an error, finishBatch may need a lock that the caller holds, so it runs in another goroutine
		go c.finishBatch(batch, err)
	} else if batch = c.finishBatch(batch, nil); len(batch) > 0 {
		go c.flushFrom(batch)
	}
}

// flushRest writes the bytes of a batch that the socket has not accepted at once, and then does the work of flush.
func (c *Conn) flushRest(batch []*Call) {
	err := c.out.send(c, false)
	c.flushFrom(c.finishBatch(batch, err))
}

// small reports whether the replies of a batch are at most copyBelow bytes, so that one
// write is enough.
func small(batch []*Call) bool {
	n := 0
	for _, call := range batch {
		if call.closeConn {
			return false
		}
		if call.out != nil {
			n += len(call.out.mem)
		}
		for i := range call.regions {
			n += call.regions[i].Len
		}
	}
	return n <= copyBelow
}

// takeBatch removes from the queue the calls whose replies are written next. If there are none, it
// sets c.writing to false. The parameter `written` is the number of bytes in the previous batch.
func (c *Conn) takeBatch(written int) []*Call {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pending -= written
	n := 0
	for n < len(c.queue) && n < maxBatch && c.queue[n].done && !(n > 0 && c.queue[n].closeConn) {
		if n++; c.queue[n-1].closeConn {
			break
		}
	}
	c.out.batch = append(c.out.batch[:0], c.queue[:n]...)
	left := copy(c.queue, c.queue[n:])
	clear(c.queue[left:])
	c.queue = c.queue[:left]
	c.writing = n > 0
	c.changed.Signal()
	return c.out.batch
}

func (c *Conn) stopWriting() {
	c.mu.Lock()
	c.writing = false
	c.changed.Signal()
	c.mu.Unlock()
}

// write writes the replies of batch with as few system calls as possible.
func (o *output) write(c *Conn, batch []*Call) error {
	defer o.reset(c)
	if err := o.gather(c, batch); err != nil {
		return err
	}
	return o.send(c, false)
}

// gather appends the replies to o.store. Large regions are not copied into o.store: gather writes the
// pieces that are in o.store, and then the region itself.
func (o *output) gather(c *Conn, batch []*Call) error {
	for _, call := range batch {
		if call.out == nil {
			continue
		}
		head, at := call.out.mem, 0
		for _, r := range call.regions {
			if r.At > at {
				o.store = append(o.store, head[at:r.At])
				at = r.At
			}
			if err := o.region(c, r, call.replied); err != nil {
				return err
			}
		}
		o.store = append(o.store, head[at:])
	}
	return nil
}

// tryWrite writes as much of o.store as the socket accepts without blocking, and reports whether
// everything was written. The rest remains in o.store.
func (o *output) tryWrite(c *Conn) (all bool, err error) {
	if c.encryptsInProcess() {
		return o.tryEncrypted(c)
	}
	n, err := o.raw.try(c, o.store)
	if err != nil {
		return false, err
	}
	c.srv.counters.BytesOut.Add(int64(n))
	rest := skip(o.store, n)
	if len(rest) == 0 {
		return true, nil // o.store is unchanged, so that the next batch can reuse its array
	}
	o.store = rest
	return false, nil
}

// skip removes the first n bytes.
func skip(bufs [][]byte, n int) [][]byte {
	for len(bufs) > 0 && n >= len(bufs[0]) {
		n -= len(bufs[0])
		bufs = bufs[1:]
	}
	if len(bufs) > 0 {
		bufs[0] = bufs[0][n:]
	}
	return bufs
}

// send writes the pieces in o.store. If `more` is true, other parts of the reply follow, and the
// kernel may delay an incomplete packet.
func (o *output) send(c *Conn, more bool) (err error) {
	n := o.countBytes(c)
	switch {
	case c.encryptsInProcess():
		if err = c.transport.flush(); err == nil && n > 0 {
			err = o.encrypt(c)
		}
	case n == 0:
	case c.raw != nil:
		err = o.raw.send(c, o.store, more)
	case len(o.store) == 1:
		_, err = c.nc.Write(o.store[0])
	default:
		o.vec = o.store
		_, err = o.vec.WriteTo(c.nc)
	}
	o.reset(c)
	return err
}

// countBytes adds the size of o.store to the counter of sent bytes, and returns this size.
func (o *output) countBytes(c *Conn) (n int) {
	for _, b := range o.store {
		n += len(b)
	}
	c.srv.counters.BytesOut.Add(int64(n))
	return n
}

// reset releases the copies of regions and empties o.store.
func (o *output) reset(c *Conn) {
	clear(o.store[:cap(o.store)])
	o.store = o.store[:0]
	for i, b := range o.copies {
		b.free()
		o.copies[i] = nil
	}
	if o.copied > 0 {
		c.srv.copied.Add(-int64(o.copied))
	}
	o.copies, o.copied = o.copies[:0], 0
}

// noEOF replaces io.EOF by io.ErrUnexpectedEOF, because a file must not end in the middle of a region.
func noEOF(err error) error {
	if err == io.EOF || err == nil {
		return io.ErrUnexpectedEOF
	}
	return err
}
