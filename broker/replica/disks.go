package replica

import (
	"iter"
	"sync/atomic"

	"github.com/gregorbroker/gregor/broker/replica/workers"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/compact"
	"github.com/gregorbroker/gregor/storage/logdir"
	"go.uber.org/zap"
)

// disk is the state that this package keeps about one log directory.
type disk struct {
	*logdir.Dir
	level atomic.Int32 // the partlog.SpaceLevel according to which replicas step aside; see watchSpace
	// refused is the highest level that a refused append has shown since watchSpace last looked, and refusedBytes is
	// the size of the latest such append. A value in the channel `refusal` wakes watchSpace.
	refused      atomic.Int32
	refusedBytes atomic.Int64
	refusal      chan struct{}

	flushes, loads diskQueue

	hangs     atomic.Bool  // see hung_disk.go
	probing   atomic.Bool  // a probe has not returned yet
	stalledAt atomic.Int64 // time at which appends or reads were last seen to stall, in ms; 0 for never
}

// Disks watches the log directories for disks that hang (hung_disk.go) or are full (full_disk.go).
type Disks struct {
	all []*disk // in the order of log.dirs
	// supervised is false in the simulation, which has no disks that hang and must schedule all goroutines itself.
	supervised bool
	cleaner    atomic.Pointer[compact.Cleaner] // nil until it has started

	logs       *logdir.Set
	broker     *brokerConfig
	workers    *workers.Group
	log        *zap.Logger
	monotonic  func() int64
	partitions iter.Seq[*Partition]
	report     func(*Partition) // queues a report to the controller
}

func newDisks(m *Manager, supervised bool) *Disks {
	ds := &Disks{supervised: supervised, logs: m.opts.Logs, broker: &m.broker, workers: m.workers, log: m.log,
		monotonic: m.opts.Monotonic, partitions: m.Each, report: m.reporter.enqueue}
	for _, d := range ds.logs.AllDirs() {
		ds.all = append(ds.all, &disk{Dir: d, refusal: make(chan struct{}, 1)})
	}
	return ds
}

// OnlineDirs returns the log directories that have not failed. It does no I/O.
func (ds *Disks) OnlineDirs() []*logdir.Dir { return ds.logs.OnlineDirs() }

// OfflineDirs returns the number of log directories that have failed.
func (ds *Disks) OfflineDirs() int { return len(ds.logs.OfflineDirs()) }

// byID returns the disk of a log directory, also of a failed one. It returns nil if this broker has no such directory.
func (ds *Disks) byID(id ids.DirectoryID) *disk {
	for _, d := range ds.all {
		if d.ID() == id && !id.IsZero() {
			return d
		}
	}
	return nil
}

// disk returns the disk of the partition, nil if it is not known. While the log is not open, this is the disk on which
// the log was found at startup, or else the one that the metadata names. It does not take p.mu.
func (p *Partition) disk() *disk {
	if d := p.home.Load(); d != nil {
		return d
	}
	if d := p.m.opts.Logs.FoundDir(p.TP()); d != nil {
		return p.m.disks.byID(d.ID())
	}
	if reg := p.m.Image().Topics.Partition(p.TP()); reg != nil {
		id, _ := reg.DirectoryOf(p.m.opts.Node)
		return p.m.disks.byID(id)
	}
	return nil
}

// setDirectoryLocked records the directory of the open log.
func (p *Partition) setDirectoryLocked(id ids.DirectoryID) {
	p.dir = id
	p.home.Store(p.m.disks.byID(id))
	p.holdsBack.Store(false)
}
