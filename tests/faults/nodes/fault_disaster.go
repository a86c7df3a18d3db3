package nodes

import (
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/node/cluster"
	"github.com/gregorbroker/gregor/tests/history"
)

// disaster makes several mistakes at once, on any nodes, and repairs none. They may destroy records, and the cluster may never
// work again. Two promises remain: gregor deletes no last copy, and doctor finds something if a record exists but cannot be read.
func disaster(r *run, s step) error {
	all := r.cluster.IDs()
	backup, err := r.backUp(s.rnd, all...)
	if err != nil {
		return err
	}
	end := r.judge // only a cluster without writers can be judged, so half of the runs go without that
	if s.rnd.IntN(2) == 0 {
		end = r.linger
	}
	if err := inOrder(end, r.takeDown(s.rnd, all...)); err != nil {
		return err
	}
	down := time.Now()
	if err := r.endClients(); err != nil {
		return err
	}
	r.judged, r.mayEnd = true, all
	for _, name := range s.mistakes {
		if err := r.makeMistake(name, s.rnd, backup); err != nil {
			return err
		}
	}
	before, err := r.findCopies()
	if err != nil {
		return err
	}
	// Without any metadata or log it is a new cluster, which cannot know that the objects in the store were its own.
	isNew := slices.Contains(s.mistakes, "format") && !slices.ContainsFunc(slices.Collect(maps.Values(before)), isLocal)
	unclean := s.rnd.IntN(2) == 0
	if unclean {
		r.forgetUncheckpointed(before, down)
	}
	for range 2 {
		if err := r.carryOn(s.rnd, unclean); err != nil {
			return err
		}
		if !isNew {
			r.checkReachable(before)
		}
		if err := r.end(all); err != nil {
			return err
		}
	}
	after, err := r.findCopies()
	r.eachKept(before, func(s *stream, partition int, sent history.Send) bool {
		if after[sent.Value] == "" {
			r.violate("last-copy: %s-%d: offset %d was in %s, and is nowhere now", s.topic, partition, sent.Offset, before[sent.Value])
		}
		return after[sent.Value] != ""
	})
	return err
}

// forgetUncheckpointed removes the local records of the last seconds before a crash. A follower does not know afterwards that they were
// committed, so it keeps no copy when an operator forces the election of a shorter log.
func (r *run) forgetUncheckpointed(c copies, crash time.Time) {
	r.eachKept(c, func(_ *stream, _ int, sent history.Send) bool {
		if sent.Completed > r.at(crash.Add(-r.session())) && isLocal(c[sent.Value]) {
			delete(c, sent.Value)
		}
		return true
	})
}

var mistakes = []string{"format", "old-metadata", "old-logs", "old-disks", "removed-files", "wrong-store", "removed-topic", "wiped-logs"}

// makeMistake changes the disks or the settings of some nodes, which are all down.
func (r *run) makeMistake(name string, rnd *rand.Rand, backup diskCopy) (err error) {
	each := func(what string, nodes []int, f func(id int) error) {
		if rnd.IntN(3) > 0 {
			nodes = some(rnd, nodes)
		}
		r.say("the nodes %v %s", nodes, what)
		for _, id := range nodes {
			err = errors.Join(err, f(id))
		}
	}
	logs := func(f func(cluster.Disk) error) func(int) error {
		return func(id int) error { return r.onLogDirs(f, cluster.Disk{Node: id})() }
	}
	switch {
	case name == "format":
		each("are formatted again", r.controllers(), func(id int) error { return r.cluster.FormatAgain([]int{id}) })
	case name == "old-metadata":
		each("get old metadata", r.controllers(), func(id int) error { return r.putBack(backup)(cluster.Disk{Node: id, LogDir: cluster.MetadataDir}) })
	case name == "old-logs":
		each("get old logs", r.brokers(), logs(r.putBack(backup)))
	case name == "old-disks":
		each("get old disks", r.cluster.IDs(), func(id int) error { return r.putBack(backup)(cluster.Disk{Node: id}) })
	case name == "removed-files":
		each("lose files", r.brokers(), logs(r.removeFiles(rnd)))
	case name == "wrong-store" && r.hasStore():
		each("get a mistyped store", r.brokers(), func(id int) error { return r.cluster.Override(id, storeKey, mistypedURL) })
	case name == "removed-topic" && len(r.streams) > 0:
		topic, _, _ := strings.Cut(pick(rnd, r.streams...).topic, "-")
		each("lose directories", r.brokers(), logs(r.removeMatches(rnd, topic+"-*", 1)))
	default:
		each("get empty log directories", r.brokers(), logs(r.cluster.WipeDisk))
	}
	return err
}

// carryOn does what an operator does who hopes for the best: start some nodes, force elections, let applications write, and then
// start the others.
func (r *run) carryOn(rnd *rand.Rand, unclean bool) error {
	for _, nodes := range [][]int{some(rnd, r.cluster.IDs()), r.cluster.IDs()} {
		r.say("the nodes %v start", nodes)
		if err := r.cluster.Launch(nodes); err != nil {
			return err
		}
		if time.Sleep(2 * r.session()); unclean {
			r.say("unclean elections")
			r.tryElection(kadm.ElectLiveReplica)
		}
		r.writeEverywhere()
	}
	time.Sleep(time.Duration(logUniform(rnd, 70, 330)) * time.Second)
	return nil
}

// writeEverywhere tries to create each topic, and to write to each partition.
func (r *run) writeEverywhere() {
	ctx, cancel := context.WithTimeout(context.Background(), r.session())
	defer cancel()
	cl := r.newClient(kgo.WithContext(ctx), kgo.DisableIdempotentWrite())
	defer cl.Close()
	for _, s := range r.streams {
		_ = r.requestTopic(ctx, r.replicated(s.topic, len(s.parts)))
		for p := range s.parts {
			cl.Produce(ctx, &kgo.Record{Topic: s.topic, Partition: int32(p), Key: []byte("key")}, nil)
		}
	}
	_ = cl.Flush(ctx)
}
