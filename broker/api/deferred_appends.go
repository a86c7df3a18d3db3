package api

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/protocol/conn"
)

// maxDeferredBytes limits the Produce requests of one connection that wait for a transaction coordinator. They keep
// their part of the memory budget, which all connections share.
const maxDeferredBytes = 8 << 20

// deferredAppends has the Produce requests with batches that wait for a transaction coordinator, or for an earlier
// batch that does. The reader of the connection continues meanwhile. Later batches for the same partitions must wait too.
type deferredAppends struct {
	count  atomic.Int32 // requests in byConn; while it is 0, no request needs the mutex
	mu     sync.Mutex
	byConn map[*conn.Conn][]*deferredRequest // in the order of the requests; a slice is not changed, only replaced
}

// deferredRequest is a Produce request whose batches are not all appended.
type deferredRequest struct {
	partitions map[*replica.Partition]bool // of these batches
	bytes      int
	appended   chan struct{} // closed when the batches are appended or refused
}

// of returns the deferred requests of a connection.
func (d *deferredAppends) of(c *conn.Conn) []*deferredRequest {
	if d.count.Load() == 0 {
		return nil
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.byConn[c]
}

func (d *deferredAppends) add(c *conn.Conn, r *deferredRequest) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.byConn == nil {
		d.byConn = map[*conn.Conn][]*deferredRequest{}
	}
	d.byConn[c] = append(slices.Clip(d.byConn[c]), r)
	d.count.Add(1)
}

func (d *deferredAppends) remove(c *conn.Conn, r *deferredRequest) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.byConn[c] = slices.DeleteFunc(slices.Clone(d.byConn[c]), func(other *deferredRequest) bool { return other == r })
	if len(d.byConn[c]) == 0 {
		delete(d.byConn, c)
	}
	d.count.Add(-1)
	close(r.appended)
}

// await blocks the reader of a connection until its deferred requests have at most the given size in bytes.
func (d *deferredAppends) await(c *conn.Conn, bytes int) {
	for _, r := range slices.Backward(d.of(c)) {
		if bytes -= r.bytes; bytes < 0 {
			c.Yield()
			<-r.appended
		}
	}
}

// queuedBatch is a batch that must be appended after the batches of an earlier request.
type queuedBatch struct {
	unconfirmed
	after *deferredRequest
}

// appendInOrder appends a batch, or queues it if an earlier request has a deferred batch for its partition.
func (p *produceCall) appendInOrder(b unconfirmed) {
	for _, r := range slices.Backward(p.earlier) {
		if r.partitions[b.part] {
			p.queued = append(p.queued, queuedBatch{b, r})
			return
		}
	}
	p.appendBatch(b)
}

// deferRest appends the unconfirmed and the queued batches on another goroutine.
func (p *produceCall) deferRest() {
	c, d := p.c.Conn, p.h.deferred
	r := &deferredRequest{partitions: map[*replica.Partition]bool{}, bytes: len(p.c.Body), appended: make(chan struct{})}
	for i := range p.unconfirmed {
		r.partitions[p.unconfirmed[i].part] = true
	}
	for i := range p.queued {
		r.partitions[p.queued[i].part] = true
	}
	d.add(c, r)
	p.wakes.Run()
	go func() {
		p.confirm()
		for _, b := range p.queued {
			p.wakes.Run()
			<-b.after.appended
			p.appendBatch(b.unconfirmed)
		}
		p.confirm()
		d.remove(c, r)
		p.c.ReleaseBody()
		p.finishStart()
		p.wakes.Run()
	}()
	d.await(c, maxDeferredBytes)
}
