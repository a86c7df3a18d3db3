package disks

import (
	"sync/atomic"

	"github.com/gregorbroker/gregor/broker/replica/workers"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/logdir"
	"github.com/gregorbroker/gregor/storage/partlog"
	"go.uber.org/zap"
)

// Disk is a log directory with its health and its queues of background I/O.
type Disk struct {
	*logdir.Dir
	level atomic.Int32 // the partlog.SpaceLevel according to which replicas step aside; see watchSpace
	// refused is the highest level that a refused append has shown since watchSpace last looked, and refusedBytes is
	// the size of the latest such append. A value in the channel `refusal` wakes watchSpace.
	refused      atomic.Int32
	refusedBytes atomic.Int64
	refusal      chan struct{}

	flushes, loads jobQueue
	syncs          syncQueue
	meter          syncMeter
	workers        *workers.Group

	hangs     atomic.Bool  // see hangs.go
	probing   atomic.Bool  // a probe has not returned yet
	stalledAt atomic.Int64 // time at which appends or reads were last seen to stall, in ms; 0 for never
}

// Options configure a Set. All fields are required.
type Options struct {
	Logs      *logdir.Set
	Config    func() *configs.Values // the broker's current configuration
	Monotonic func() int64           // ms
	Workers   *workers.Group
	Log       *zap.Logger
	// Supervised is false in the simulation, which has no disks that hang and must schedule all goroutines itself.
	Supervised bool
	// OnSpaceChange is called without a lock after Disk.Fullness has changed.
	OnSpaceChange func(*Disk, partlog.SpaceLevel)
}

// Set watches the log directories for disks that hang or are full. It is safe for concurrent use.
type Set struct {
	opts Options
	all  []*Disk // in the order of log.dirs
}

// New returns the disks of all log directories.
func New(o Options) *Set {
	ds := &Set{opts: o}
	for _, d := range o.Logs.AllDirs() {
		ds.all = append(ds.all, &Disk{Dir: d, workers: o.Workers, refusal: make(chan struct{}, 1)})
	}
	return ds
}

// Start watches the disks until the workers stop.
func (ds *Set) Start() {
	ds.opts.Workers.Go(ds.watchHangs)
	for _, d := range ds.all {
		ds.opts.Workers.Go(func() { ds.watchSpace(d) })
	}
}

// CloseQueues drops the flushes and loads that have not begun, and all later ones.
func (ds *Set) CloseQueues() {
	for _, d := range ds.all {
		d.flushes.close()
		d.loads.close()
	}
}

// All returns the disks in the order of log.dirs, including failed ones. The caller must not change the slice.
func (ds *Set) All() []*Disk { return ds.all }

// OnlineDirs returns the log directories that have not failed. It does no I/O.
func (ds *Set) OnlineDirs() []*logdir.Dir { return ds.opts.Logs.OnlineDirs() }

// OfflineDirs returns the number of log directories that have failed.
func (ds *Set) OfflineDirs() int { return len(ds.opts.Logs.OfflineDirs()) }

// ByID returns the disk of a log directory, also of a failed one. It returns nil if this broker has no such directory.
func (ds *Set) ByID(id ids.DirectoryID) *Disk {
	for _, d := range ds.all {
		if d.ID() == id && !id.IsZero() {
			return d
		}
	}
	return nil
}
