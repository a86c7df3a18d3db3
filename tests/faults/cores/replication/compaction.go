package replication

import (
	"fmt"
	"strconv"

	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/compact"
	"github.com/gregorbroker/gregor/storage/partlog"
	clienthistory "github.com/gregorbroker/gregor/tests/history"
)

// noExpiry is a delete.retention.ms that outlasts a run.
const noExpiry = 3_600_000

// addKeyWriter creates a compacted topic with a producer. Unlike a node's cleaner, the one here keeps no tombstones for absent
// replicas, so deleteRetention (ms) must be longer than any replica is out of sync.
func (s *simulation) addKeyWriter(deleteRetention int64) *keyWriter {
	s.createTopic("keys", "cleanup.policy", "compact", "segment.ms", "500", "min.cleanable.dirty.ratio", "0", "delete.retention.ms", fmt.Sprint(deleteRetention))
	w := &keyWriter{target: target{s: s, tp: ids.TopicPartition{Topic: "keys"}}, deleteRetention: deleteRetention}
	w.seen = clienthistory.Partition{Name: "keys-0", Compacted: true}
	w.write()
	s.compactLogs()
	return w
}

// stopAndCheck checks that the last record of each key remains, and that no key has returned after its tombstone was removed.
func (w *keyWriter) stopAndCheck() {
	w.stopped = true
	w.s.await("equal logs", w.inSync)
	w.readLogs()
	w.seen.TombstonesFrom = w.s.wall() - w.deleteRetention
	if found := w.seen.Check(); len(found) > 0 {
		fail("compaction: %v", found)
	}
}

// compactLogs lets the log cleaner of every broker work, again and again.
func (s *simulation) compactLogs() {
	for _, n := range s.nodes {
		if !n.running() {
			continue
		}
		c := compact.Cleaner{Set: n.logs, Stable: n.highWatermark, OnFailure: func(tp ids.TopicPartition, err error) { fail("broker %d cannot compact %v: %v", n.id, tp, err) }}
		for c.CleanOne(n.wall(), nil) {
		}
	}
	s.after(300, s.compactLogs)
}

// keyWriter is a producer without idempotence. It writes few keys to a partition, and every fifth record is a
// tombstone.
type keyWriter struct {
	target
	seen            clienthistory.Partition
	stopped         bool
	deleteRetention int64 // ms
}

func (w *keyWriter) write() {
	to, _ := w.leader()
	if w.stopped || to == nil {
		if !w.stopped {
			w.s.after(50, w.write)
		}
		return
	}
	i := len(w.seen.Sends)
	n := int64(i + 1)
	content := clienthistory.Content{Key: uint64(1 + n%7), Timestamp: w.s.wall(), Tombstone: n%5 == 0}
	w.seen.Sends = append(w.seen.Sends, clienthistory.Send{Value: clienthistory.Value{Producer: 1, N: n}, Content: content, Invoked: w.s.now, AcksAll: true})
	request(w.s, clientID, to, produceTimeout, func(reply func(replica.AppendResult)) {
		part, err := to.replicas.Get(w.tp)
		if err != nil {
			reply(replica.AppendResult{Err: err})
			return
		}
		to.append(part, keyBatch(n, content), replica.AppendOptions{Acks: -1, Origin: partlog.Client, Epoch: ids.NoEpoch}, reply)
	}, func(r replica.AppendResult, err error) {
		s := &w.seen.Sends[i]
		if s.Completed = w.s.now; err == nil && r.Err == nil {
			s.Outcome, s.Offset = clienthistory.OK, int64(r.FirstOffset)
		}
		w.s.after(w.s.between(5, 50), w.write)
	})
}

// keyBatch returns a batch with one record. The record's number is in its header, because a tombstone has no value.
func keyBatch(n int64, c clienthistory.Content) []byte {
	b, value := batch.NewBuilder(batch.Options{}), []byte("value")
	if c.Tombstone {
		value = nil
	}
	b.Append(c.Timestamp, strconv.AppendUint(nil, c.Key, 10), value, []batch.Header{{Key: strconv.AppendInt(nil, n, 10)}})
	data, err := b.Bytes()
	if err != nil {
		fail("batch: %v", err)
	}
	return data
}

// inSync reports whether the logs of all replicas end at the same offset.
func (w *keyWriter) inSync() bool {
	ends := map[ids.Offset]bool{}
	for _, id := range w.s.controller.latest().Topics.Partition(w.tp).Replicas {
		n := w.s.node(id)
		if !n.running() {
			return false
		}
		log, _, open := n.logs.Partition(w.tp)
		if !open {
			return false
		}
		ends[log.EndOffset()] = true
	}
	return len(ends) == 1
}

func (w *keyWriter) readLogs() {
	for _, id := range w.s.controller.latest().Topics.Partition(w.tp).Replicas {
		log, _, _ := w.s.node(id).logs.Partition(w.tp)
		l := clienthistory.Log{Replica: int32(id), Start: int64(log.StartOffset()), End: int64(log.EndOffset()), Active: int64(log.ActiveBase())}
		if err := eachBatch(log, 0, log.EndOffset(), func(v batch.View) { l.Records = append(l.Records, keyRecords(v)...) }); err != nil {
			fail("broker %d, %v: %v", id, w.tp, err)
		}
		w.seen.Logs = append(w.seen.Logs, l)
	}
}

func keyRecords(v batch.View) (out []clienthistory.Record) {
	records, err := v.Records(nil, 1<<20)
	if err != nil {
		fail("records: %v", err)
	}
	for _, r := range records {
		key, err1 := strconv.ParseUint(string(r.Key), 10, 64)
		n, err2 := strconv.ParseInt(string(r.Headers[0].Key), 10, 64)
		if err1 != nil || err2 != nil {
			fail("record %+v", r)
		}
		out = append(out, clienthistory.Record{Offset: int64(r.Offset), Value: clienthistory.Value{Producer: 1, N: n}, Content: clienthistory.Content{Key: key, Timestamp: r.Timestamp, Tombstone: r.Value == nil}})
	}
	return out
}
