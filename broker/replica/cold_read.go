package replica

import (
	"math"
	"sync/atomic"

	"github.com/gregorbroker/gregor/broker/replica/oldrecords"
	"github.com/gregorbroker/gregor/broker/wait"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/partlog"
)

// coldReads applies ReadOptions.SkipCold to the reads of one partition. It is the oldrecords.Host of its loads.
type coldReads struct {
	p      *Partition
	loads  oldrecords.Loads
	loaded atomic.Uint32 // grows when a pending read can go on
}

// read sets res.Slice, or reports that it has left out cold records.
func (c *coldReads) read(log *partlog.Log, o *ReadOptions, res *ReadResult) (cold bool, err error) {
	q := partlog.Query{Log: log, From: o.Start(), Limit: o.end(res.Limit), MaxBytes: o.MaxBytes, MinOneBatch: o.MinOneBatch, Enough: o.Enough}
	if !o.SkipCold || q.From >= q.Limit {
		res.Slice, err = q.Read()
		return false, err
	}
	res.loaded = c.loaded.Load() // first, so that Moved notices every load that ends from now on
	found, err := c.loads.Read(q, c)
	res.Slice, res.State, res.Pending = found.Slice, found.State, found.Pending
	// This is decided before the request starts its own loads.
	if res.NextCold > 0 && !(oldrecords.DiskIsIdle(c.p.queueDisk().RunningLoads()) && oldrecords.HasRoom(log.OldPages())) {
		res.NextCold = 0
	}
	return found.Cold, err
}

// Load starts to load about maxBytes of the records that the reader needs next. A Cold result becomes Pending. Other
// records are loaded only while the disk is idle.
func (r *ReadResult) Load(p *Partition, o *ReadOptions, maxBytes int) {
	switch {
	case r.NextCold > 0 && r.Slice.Len > 0:
		p.cold.startLoad(o.Isolation, r.NextCold, maxBytes)
	case r.Cold && !r.Pending:
		p.cold.startLoad(o.Isolation, o.Start(), maxBytes)
		r.Pending = true
	}
}

// LoadsPerReader returns for how many partitions a reader of this partition may have records loaded, if a response has
// room for `perResponse` of them.
func (p *Partition) LoadsPerReader(perResponse int) int {
	log := p.log.Load()
	if log == nil {
		return oldrecords.MinPerReader
	}
	return oldrecords.PerReader(perResponse, p.queueDisk().RunningLoads(), log.OldPages().Limit())
}

// HasRoomForLoads reports whether a reader that already has a load may have one in this partition too.
func (p *Partition) HasRoomForLoads() bool {
	log := p.log.Load()
	return log == nil || oldrecords.HasRoom(log.OldPages())
}

func (c *coldReads) startLoad(isolation Isolation, from ids.Offset, maxBytes int) {
	if log := c.p.log.Load(); log != nil {
		q := partlog.Query{Log: log, From: from, Limit: c.p.readLimit(isolation, log), MaxBytes: maxBytes}
		c.loads.Start(q, isolation == Committed, c)
	}
}

// Now implements oldrecords.Host.
func (c *coldReads) Now() int64 { return c.p.m.opts.Monotonic() }

// Enqueue implements oldrecords.Host.
func (c *coldReads) Enqueue(load func()) { c.p.queueDisk().QueueLoad(load) }

// Loaded wakes the reads that wait for a load, or for a download from remote storage.
func (c *coldReads) Loaded() {
	c.loaded.Add(1)
	c.p.Waiters.Wake(math.MaxInt64, wait.Loaded, false)
}
