package nodes

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregorbroker/gregor/node/cluster"
	"github.com/gregorbroker/gregor/node/faultdisk"
	"github.com/gregorbroker/gregor/node/faultnet"
)

// storm strikes many parts at random, and waits for no recovery in between. None of its faults may lose a record, in any
// combination. Nothing has to go on until all are repaired.
func storm(r *run, s step) error {
	r.mayEnd = r.cluster.IDs()
	kinds, longestPause := some(s.rnd, stormFaults), logUniform(s.rnd, 1000, 40_000)
	for range 5 + s.rnd.IntN(25) {
		f, a := pick(s.rnd, kinds...), pick(s.rnd, r.cluster.IDs()...)
		if s.rnd.IntN(5) < 2 {
			f = pick(s.rnd, stormRepairs...)
		}
		b := pick(s.rnd, slices.DeleteFunc(append(r.cluster.IDs(), faultnet.Clients), func(id int) bool { return id == a })...)
		r.logs.note(fmt.Sprintf("storm: %s (%d, %d)", f.name, a, b))
		if err := f.do(r, s.rnd, a, b); err != nil {
			return fmt.Errorf("%s: %w", f.name, err)
		}
		time.Sleep(time.Duration(logUniform(s.rnd, longestPause/200, longestPause)) * time.Millisecond)
	}
	return inOrder(r.repairAll, r.outlastStalls, r.restartFailed)
}

// A stormEvent concerns a node, or its link to another node or to the clients.
type stormEvent struct {
	name string
	do   func(r *run, rnd *rand.Rand, node, peer int) error
}

var stormFaults = []stormEvent{
	{"crash", func(r *run, _ *rand.Rand, node, _ int) error { return r.crash(node) }},
	{"crash and start", func(r *run, _ *rand.Rand, node, _ int) error {
		return errors.Join(r.crash(node), r.cluster.Launch([]int{node}))
	}},
	{"stop and start", func(r *run, _ *rand.Rand, node, _ int) error {
		_ = r.cluster.Stop([]int{node}) // it may be down, or unable to hand its partitions over
		return r.cluster.Launch([]int{node})
	}},
	{"isolate", func(r *run, _ *rand.Rand, node, _ int) error { return r.cluster.Isolate(node) }},
	{"cut", func(r *run, _ *rand.Rand, node, peer int) error { return r.cluster.Cut(node, peer) }},
	{"cut one way", func(r *run, _ *rand.Rand, node, peer int) error { return r.cluster.CutOneWay(node, peer) }},
	{"stall", func(r *run, rnd *rand.Rand, node, _ int) error {
		return r.stall(rnd, node, time.Duration(logUniform(rnd, 500, 60_000))*time.Millisecond)
	}},
	{"sick disk", func(r *run, rnd *rand.Rand, _, _ int) error {
		d := cluster.Disk{Node: pick(rnd, r.brokers()...), LogDir: 1 + rnd.IntN(r.size[logDirs])}
		f := pick(rnd, faultdisk.Fault{Hangs: true}, faultdisk.Fault{Full: true}, faultdisk.Fault{Delay: 30 * time.Millisecond})
		r.logs.note(fmt.Sprintf("%+v: %+v", d, f))
		if f.Full {
			r.fullUntil.Store(math.MaxInt64)
		}
		return r.cluster.SetDiskFault(d, f)
	}},
	{"sick store", func(r *run, rnd *rand.Rand, _, _ int) error {
		if r.hasStore() {
			r.breakStore(rnd)
		}
		return nil
	}},
}

var stormRepairs = []stormEvent{
	{"repair all", func(r *run, _ *rand.Rand, _, _ int) error { return r.repairAll() }},
	{"heal", func(r *run, _ *rand.Rand, _, _ int) error { return r.cluster.Heal() }},
	{"start all", func(r *run, _ *rand.Rand, _, _ int) error { return r.cluster.Launch(r.cluster.IDs()) }},
	{"elect preferred leaders", func(r *run, _ *rand.Rand, _, _ int) error { r.tryElection(kadm.ElectPreferredReplica); return nil }},
}

// crash cuts the power of a node if all records are flushed, and otherwise kills it.
func (r *run) crash(node int) error {
	if r.size.on(flush) {
		return r.cluster.PowerOff([]int{node})
	}
	return r.end([]int{node})
}

// tryElection asks once, because the cluster may have no controller.
func (r *run) tryElection(how kadm.ElectLeadersHow) {
	ctx, cancel := context.WithTimeout(context.Background(), r.timeout)
	defer cancel()
	_, _ = r.admin.ElectLeaders(ctx, how, nil)
}

func (r *run) repairAll() (err error) {
	if r.hasStore() {
		r.faultyStore.Set()
	}
	for _, id := range r.cluster.IDs() {
		err = errors.Join(err, r.repairDisk(cluster.Disk{Node: id}))
	}
	r.fullUntil.CompareAndSwap(math.MaxInt64, r.now())
	return errors.Join(err, r.cluster.Heal(), r.cluster.Launch(r.cluster.IDs()))
}

// restartFailed starts the nodes that have ended, and restarts the brokers that have given up a disk.
func (r *run) restartFailed() error {
	return r.retry("all nodes to run with all disks", func(ctx context.Context) error {
		err := r.cluster.Launch(r.cluster.IDs())
		r.client.ForceMetadataRefresh()
		for _, id := range r.brokers() {
			dirs, failed := r.admin.DescribeBrokerLogDirs(ctx, int32(id), kadm.TopicsSet{})
			if err = errors.Join(err, failed, dirs.Error()); dirs.Error() != nil {
				err = errors.Join(err, r.end([]int{id}))
			}
		}
		return err
	})
}
