package library

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor"
	"github.com/gregorbroker/gregor/tests/rig"
)

// inLogDir returns the names in a node's log directory that match a pattern.
func inLogDir(dir string, node int, pattern string) []string {
	names, _ := filepath.Glob(filepath.Join(dir, fmt.Sprint("node-", node), "log-*", pattern))
	return names
}

// firstSegment returns the first segment of orders on a node, or nil.
func firstSegment(dir string, node int) (b []byte) {
	for _, name := range inLogDir(dir, node, "orders-0/00000000000000000000.log") {
		b, _ = os.ReadFile(name)
	}
	return b
}

func unless(ok bool, what string) error {
	if ok {
		return nil
	}
	return errors.New(what)
}

func reassign(t *testing.T, cl *kgo.Client, topic string, to ...int32) {
	t.Helper()
	resp, err := kadm.NewClient(cl).AlterPartitionAssignments(within(t, patience), kadm.AlterPartitionAssignmentsReq{topic: {0: to}})
	must(t, errors.Join(err, resp.Error()))
}

func setConfig(t *testing.T, cl *kgo.Client, key, value string) {
	t.Helper()
	resp, err := kadm.NewClient(cl).AlterTopicConfigs(within(t, patience), []kadm.AlterConfig{{Name: key, Value: &value}}, "orders")
	must(t, err)
	must(t, resp[0].Err)
}

// A log from before Kafka 0.11 is served, searched and replicated unchanged, and can be compacted or tiered. Package
// protocol/batch describes its 36 records.
func TestRecordsOfOldFormats(t *testing.T) {
	t.Parallel()
	old, err := os.ReadFile("../../../protocol/batch/testdata/legacy.segment")
	must(t, err)
	// franz-go refuses the wrong checksum that lz4 headers have in format 0.
	lz4 := old[216:331]
	lz4[32] = 0x82
	binary.BigEndian.PutUint32(lz4[12:], crc32.ChecksumIEEE(lz4[16:]))
	for _, then := range []string{"compacted", "tiered"} {
		t.Run(then, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			c := start(t, gregor.ClusterOptions{Nodes: 2, Controllers: 1, Dir: dir, Properties: map[string]string{"log.cleaner.backoff.ms": "50",
				"gregor.remote.storage.url": folderURL(t.TempDir()), "remote.log.manager.task.interval.ms": "50"}})
			cl := connect(t, c.Addrs())
			createOn(t, cl, "orders", map[string]string{"retention.ms": "-1", "local.retention.bytes": "1", "internal.segment.bytes": "1450"}, []int32{1})
			produce(t, cl, 0, 1)
			must(t, c.Stop(1))
			for _, name := range inLogDir(dir, 1, "orders-0/[0l]*") {
				must(t, os.Remove(name))
			}
			must(t, os.WriteFile(filepath.Join(inLogDir(dir, 1, "orders-0")[0], "00000000000000000000.log"), old, 0o600))
			must(t, c.Restart(1))
			cl = connect(t, c.Addrs())
			produce(t, cl, 36, 40)
			served := func() {
				wantRecords(t, c.Addrs(), 40)
				rig.Await(t, func() error {
					found, err := kadm.NewClient(cl).ListOffsetsAfterMilli(within(t, patience), 15e11+15500, "orders")
					return unless(found["orders"][0].Offset == 16, fmt.Sprint("search by time: ", found, err))
				})
			}
			served()
			reassign(t, cl, "orders", 1, 2)
			rig.Await(t, func() error { return unless(bytes.Equal(firstSegment(dir, 2), old), "the follower has other bytes") })
			if then == "tiered" {
				setConfig(t, cl, "remote.storage.enable", "true")
				rig.Await(t, func() error { return unless(firstSegment(dir, 1) == nil, "the segment is still local") })
				served()
				return
			}
			setConfig(t, cl, "cleanup.policy", "compact")
			rig.Await(t, func() error {
				b := firstSegment(dir, 1)
				return unless(b != nil && b[16] == 2, "the cleaner has not written format 2")
			})
			consumer, ctx := connect(t, c.Addrs(), kgo.ConsumeTopics("orders")), within(t, patience)
			for offset := range int64(40) {
				if offset%3 == 1 && offset < 34 {
					continue
				}
				if r := consumer.PollRecords(ctx, 1).Records(); len(r) != 1 || r[0].Offset != offset || string(r[0].Value) != fmt.Sprint(offset) {
					t.Fatalf("want offset %d, got %+v", offset, r)
				}
			}
		})
	}
}

// The leader has written the batch itself, so it sends it unverified until a follower or the cleaner finds the damage.
func TestFinderOfDamageStartsTheRepair(t *testing.T) {
	t.Parallel()
	for _, finder := range []string{"follower", "cleaner"} {
		t.Run(finder, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			c := start(t, gregor.ClusterOptions{Nodes: 3, Dir: dir, Properties: map[string]string{"log.cleaner.backoff.ms": "50"}})
			cl := connect(t, c.Addrs(), kgo.ProducerBatchCompression(kgo.NoCompression()))
			createOn(t, cl, "orders", map[string]string{"internal.segment.bytes": "1000"}, []int32{1, 2})
			for _, key := range []string{"replaced", "precious", "replaced", "last"} {
				must(t, cl.ProduceSync(within(t, patience), &kgo.Record{Key: []byte(key), Value: make([]byte, 200)}).FirstErr())
			}
			good := firstSegment(dir, 1)
			f, err := os.OpenFile(inLogDir(dir, 1, "orders-0/*.log")[0], os.O_WRONLY, 0)
			must(t, err)
			_, err = f.WriteAt([]byte("X"), int64(bytes.Index(good, []byte("precious"))))
			must(t, errors.Join(err, f.Close()))
			if finder == "follower" {
				reassign(t, cl, "orders", 1, 2, 3)
				rig.Await(t, func() error {
					return unless(bytes.Equal(firstSegment(dir, 3), good), "the new follower is missing the segment")
				})
				return
			}
			setConfig(t, cl, "cleanup.policy", "compact")
			rig.Await(t, func() error {
				return unless(bytes.Equal(firstSegment(dir, 1), good[len(good)/3:]), "the segment is not repaired and compacted")
			})
		})
	}
}

// A starting broker replays old metadata. It deletes what was deleted or moved in its absence, but not the successor of a
// topic that was deleted earlier.
func TestStartDeletesOnlyWhatWasDeletedOrMoved(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	c := start(t, gregor.ClusterOptions{Nodes: 2, Controllers: 1, Dir: dir})
	create := func(topic string, on ...int32) {
		cl := connect(t, c.Addrs(), kgo.DefaultProduceTopic(topic))
		createOn(t, cl, topic, nil, on)
		produce(t, cl, 0, 3)
	}
	cl := connect(t, []string{c.Addr(2)})
	remove := func(topic string) {
		_, err := kadm.NewClient(cl).DeleteTopic(within(t, patience), topic)
		must(t, err)
	}
	create("orders", 1)
	remove("orders")
	rig.Await(t, func() error { return unless(inLogDir(dir, 1, "orders-0") == nil, "orders is not deleted") })
	create("orders", 1)
	create("x-deleted", 1)
	create("x-moved", 1, 2)
	must(t, c.Stop(1))
	cl = connect(t, []string{c.Addr(2)})
	remove("x-deleted")
	reassign(t, cl, "x-moved", 2)
	must(t, c.Restart(1))
	wantRecords(t, c.Addrs(), 3)
	rig.Await(t, func() error { // the moved replica is first compared with its leader
		all := inLogDir(dir, 1, "x-*")
		return unless(!slices.ContainsFunc(all, func(name string) bool { return !strings.HasSuffix(name, "-delete") }), "directories: "+strings.Join(all, ", "))
	})
}
