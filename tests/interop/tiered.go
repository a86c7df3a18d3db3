package main

import (
	"fmt"
	"maps"
	"os"

	"github.com/gregorbroker/gregor/storage/objects"
	"github.com/gregorbroker/gregor/storage/vfs"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// tieredStorage runs gregor with real object stores, and beside Apache Kafka with one folder as their remote storage.
func (s *suite) tieredStorage() {
	s.runWithStore("tiered/s3", seaweedFS, tieredInStore)
	s.runWithStore("tiered/azure", azurite, tieredInStore)
	s.runWithStore("tiered/gcs", fakeGCS, tieredInStore)
	if s.home == "" {
		s.skip("tiered/", "Apache Kafka could not be fetched", 2)
		return
	}
	s.run("tiered/a-folder-changes-hands", withTieredFolder(tieredFolderChangesHands))
	s.run("tiered/each-follows-the-other", withTieredFolder(tieredFollowers))
}

// withTieredFolder returns a case whose brokers share a folder of LocalTieredStorage.
func withTieredFolder(f func(*tiers)) func(*c) {
	return func(t *c) {
		t.useFollowed()
		if *against == "apache" {
			t.ours = t.home.Light()
		}
		folder, err := os.MkdirTemp("", "gregor-bucket-")
		t.check(err)
		t.log = append(t.log, "remote storage: "+folder)
		settings, err := t.home.LocalTieredStorage(folder)
		t.check(err)
		func() {
			r := t.tiers(settings, objects.Folder(vfs.OS, folder))
			defer r.end()
			f(r)
		}()
		t.check(os.RemoveAll(folder)) // a failed case keeps it
	}
}

func (t *c) tiers(settings map[string]string, bucket objects.Store) *tiers {
	r := &tiers{mix: t.mix(0, 0), bucket: bucket, written: map[string][]writtenRecord{}}
	t.log = append(t.log, fmt.Sprintf("seed %d", r.seed))
	r.more = maps.Clone(session)
	delete(r.more, "metadata.log.max.record.bytes.between.snapshots")
	maps.Copy(r.more, map[string]string{
		"gregor.topic.undelete.ms":            "1000",
		"remote.log.manager.task.interval.ms": "300", "log.retention.check.interval.ms": "300", "log.initial.task.delay.ms": "300",
		"log.cleaner.dedupe.buffer.size": "2097152",
	})
	maps.Copy(r.more, settings)
	return r
}

func (r *tiers) addNode(sw node.Software, place node.Place) *node.Server {
	s := r.formatNode(sw, place, r.more)
	r.srv = s
	r.start(s)
	return s
}

// handOver restarts the only node with the given software. Clients must see the same before and after.
func (r *tiers) handOver(to node.Software, stop func(*node.Server), topics ...string) {
	n := r.srv
	when := fmt.Sprintf("from %s to %s:", n.Name(), to.Name)
	before := r.observeTiers(n, topics...)
	stop(n)
	n.Become(to)
	r.start(n)
	r.same(before, r.observeTiers(n, topics...), when)
}

// tieredFolderChangesHands runs both programs in turn on one data folder. Each start begins a leader epoch within the
// active segment. In its turn a program copies that segment, and deletes remote segments that the other has copied.
func tieredFolderChangesHands(r *tiers) {
	programs := []node.Software{r.home.Light(), r.ours}
	n := r.addNode(programs[0], node.Place{})
	topics := []string{"plain", "zstd", "txn", "trimmed", "sized"}
	for _, topic := range topics {
		r.createTiered(topic, n)
	}
	for turn := range 3 {
		if n.Name() == "apache" {
			// Kafka 4.4.0 counts a segment twice while it copies that segment, and then deletes too much.
			r.configure("sized", "retention.bytes", "-1")
		}
		if turn > 0 {
			r.trim("trimmed")
			r.deleteTiered(fmt.Sprint("deleted-after-", turn-1))
		}
		deleted := fmt.Sprint("deleted-after-", turn)
		r.createTiered(deleted, n)
		r.writePlain("plain", "none")
		r.writePlain("zstd", "zstd")
		r.writePlain("trimmed", "lz4")
		r.writePlain("sized", "none")
		r.writePlain(deleted, "none")
		r.writeTransactions("txn")
		r.awaitSizeLimit(n, "sized")
		r.handOver(programs[(turn+1)%2], r.stop, append(topics, deleted)...)
	}
}

// tieredFollowers moves two partitions between a broker of each program, there and back. The new replica is empty each
// time, and the leader has only its active segment on the disk.
func tieredFollowers(r *tiers) {
	r.more["rlmm.config.remote.log.metadata.topic.replication.factor"] = "2"
	controller := r.addNode(r.ours, node.Place{ID: 100, Roles: "controller"})
	brokers := []*node.Server{
		r.addNode(r.home.Light(), node.Place{ID: 1, Roles: "broker", Controller: controller}),
		r.addNode(r.ours, node.Place{ID: 2, Roles: "broker", Controller: controller}),
	}
	topics := []string{"theirs-first", "ours-first"}
	for i, topic := range topics {
		r.createTiered(topic, brokers[i])
	}
	for turn := range 2 {
		for i, topic := range topics {
			leader, follower := brokers[(i+turn)%2], brokers[(i+turn+1)%2]
			r.writeTransactions(topic)
			if follower.Name() == "apache" {
				// Kafka 4.4.0 deletes the producer snapshot that it has downloaded. If a transaction is open at the end of the
				// remote segments and then aborted, Kafka serves its remote records as committed.
				r.writePlain(topic, "none")
			}
			before := r.observeTiers(leader, topic)
			r.assign(topic, leader, follower)
			if got, want := segmentsOf(follower, topic, 0), activeBase(leader, topic, 0); len(got) != 1 || activeBase(follower, topic, 0) != want {
				r.fatalf("%s has the segments %v, want only the one at %d", follower.Name(), got, want)
			}
			r.assign(topic, follower)
			r.same(before, r.observeTiers(follower, topic), fmt.Sprintf("from %s to %s:", leader.Name(), follower.Name()))
			r.await("the old replica to be deleted", func() bool { return len(segmentsOf(leader, topic, 0)) == 0 })
		}
	}
	for _, topic := range topics {
		r.trim(topic)
	}
}

// tieredInStore gives a node only the URL and the keys of a store.
func tieredInStore(t *c, server objectServer) {
	bucket := t.openStore(server.settings)
	defer bucket.Close()
	r := t.tiers(server.settings, bucket)
	defer r.end()
	ours := node.Gregor(t.gregor())
	n := r.addNode(ours, node.Place{})
	topics := []string{"plain", "txn", "large"}
	for _, topic := range topics {
		r.createTiered(topic, n)
	}
	r.configure("large", "segment.bytes", fmt.Sprint(30<<20)) // an upload in several parts
	for range 10 {
		r.writePlain("large", "none")
	}
	for _, stop := range []func(*node.Server){r.kill, r.stop} {
		r.writePlain("plain", "zstd")
		r.writeTransactions("txn")
		r.handOver(ours, stop, topics...)
		r.trim("plain")
	}
	for _, topic := range topics {
		r.deleteTiered(topic)
	}
}
