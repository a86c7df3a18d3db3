package nodes

import (
	"time"

	"github.com/gregorbroker/gregor/node/cluster"
	"github.com/gregorbroker/gregor/node/faultdisk"
)

func (r *run) hangDisk(d cluster.Disk) error {
	return r.cluster.SetDiskFault(d, faultdisk.Fault{Hangs: true})
}

func (r *run) fillDisk(d cluster.Disk) error {
	return r.cluster.SetDiskFault(d, faultdisk.Fault{Full: true})
}

func (r *run) failDisk(d cluster.Disk) error {
	return r.cluster.SetDiskFault(d, faultdisk.Fault{Fails: true})
}

// repairDisk gives a disk the condition that it has without a fault.
func (r *run) repairDisk(d cluster.Disk) error {
	var healthy faultdisk.Fault
	if r.size.on(virtual) && r.size.on(coldDisks) {
		healthy.ColdBytesPerSecond = 30 << 20
	}
	return r.cluster.SetDiskFault(d, healthy)
}

// onDisk returns a call of a method of the cluster for a disk, for inOrder.
func onDisk(method func(cluster.Disk) error, d cluster.Disk) func() error {
	return func() error { return method(d) }
}

// onLogDirs is like onDisk, but leaves out the metadata log if d names all disks of a broker.
func (r *run) onLogDirs(method func(cluster.Disk) error, d cluster.Disk) func() error {
	var list []func() error
	for dir := 1; dir <= r.size[logDirs]; dir++ {
		if d.LogDir == 0 || d.LogDir == dir {
			list = append(list, onDisk(method, cluster.Disk{Node: d.Node, LogDir: dir}))
		}
	}
	return func() error { return inOrder(list...) }
}

// slowDisk delays each operation. The delay may be too short to impair the broker, so every replicated partition may become as slow.
func slowDisk(r *run, s step) error {
	r.sick = s.broker
	slow := func() error {
		return r.cluster.SetDiskFault(s.disk(), faultdisk.Fault{Delay: time.Duration(s.other*s.other) * time.Millisecond})
	}
	return inOrder(slow, r.outlastSession, r.goesOn(otherBrokers), onDisk(r.repairDisk, s.disk()))
}

func hungDisk(r *run, s step) error   { return r.loseDisk(s, r.hangDisk, s.disk()) }
func failedDisk(r *run, s step) error { return r.loseDisk(s, r.failDisk, s.disk()) }

// metadataDisk hangs, fills or fails the disk of a node's metadata log.
func metadataDisk(r *run, s step) error {
	ways := []func(cluster.Disk) error{r.hangDisk, r.fillDisk, r.failDisk}
	return r.loseDisk(s, ways[s.broker%len(ways)], cluster.Disk{Node: s.node, LogDir: cluster.MetadataDir})
}

// loseDisk strikes a disk in a way that may end its node, or leave the directory offline until the next start.
func (r *run) loseDisk(s step, strike func(cluster.Disk) error, d cluster.Disk) error {
	r.sick, r.mayEnd = d.Node, []int{d.Node}
	return inOrder(onDisk(strike, d), r.linger, r.getsPast(s), on(r.end, d.Node), onDisk(r.repairDisk, d), on(r.cluster.Restart, d.Node))
}

// fullDisk fills a log directory. The broker must give up its leaderships there, and return without a restart.
func fullDisk(r *run, s step) error {
	r.sick = s.broker
	return inOrder(r.onLogDirs(r.fillDisk, s.disk()), r.linger, r.goesOn(everything), onDisk(r.repairDisk, s.disk()))
}

// wipedDisk replaces a disk while the broker is down.
func wipedDisk(r *run, s step) error {
	return inOrder(on(r.cluster.Kill, s.broker), r.goesOn(everything), onDisk(r.cluster.WipeDisk, s.disk()), on(r.cluster.Restart, s.broker))
}

// scanner holds all files of a node open again and again, as a virus scanner or a backup does on Windows.
func scanner(r *run, s step) error {
	r.sick = s.broker
	for _, duration := range []time.Duration{50 * time.Millisecond, time.Second, 7 * time.Second} {
		release, err := cluster.HoldFiles(r.cluster, cluster.Disk{Node: s.broker}, "")
		time.Sleep(duration)
		release()
		if err != nil {
			return err
		}
		time.Sleep(time.Second)
	}
	return r.goesOn(everything)()
}
