package raftio

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/gregorbroker/gregor/controller/raft"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// compact replaces the log of a member by a snapshot with one record. If it is untagged, the snapshot names no history.
func (m *testMember) compact(t *testing.T, record string, untagged bool) {
	t.Helper()
	at, recs := m.rec.at, slices.Values([][]byte{[]byte(record)})
	err := m.node.WriteSnapshot(at, 1, recs)
	if untagged {
		err = errors.Join(err, WriteSnapshotFile(SnapshotOptions{FS: m.fs, Path: m.node.driver.store.snapshotPath(at)}, recs))
	}
	m.node.do(func(c *raft.Core, _ int64) { c.PrefixDropped(at.Offset) })
	if err := errors.Join(err, m.node.driver.store.dropPrefix(at.Offset, 1, at.Offset, nil)); err != nil {
		t.Fatal(err)
	}
}

// refuseOther is an Options.Contradicts for the snapshots of compact.
func refuseOther(own, offered Batches) (evidence string, err error) {
	for b, failed := range offered {
		if err = failed; err == nil && string(b.Records[0]) == "other" {
			for _, err = range own {
				evidence = "has other records"
			}
		}
	}
	return evidence, err
}

func withoutHistory(r kmsg.Request) { *tagsOf(r) = kmsg.Tags{} }

// otherHistory describes what a controller does after it has lost records. The first history has 2 epochs of 10 records.
type otherHistory struct {
	restored        bool // it begins with a copy from after the first epoch
	epochs, records int
	snapshot        bool
	untagged        bool // it sends no history, as Apache Kafka
}

func TestBrokerKeepsItsMetadataBesideAnotherHistory(t *testing.T) {
	for _, other := range []otherHistory{
		{epochs: 1, records: 3}, {epochs: 1, records: 50}, {epochs: 2, records: 3}, {epochs: 2, records: 10}, {epochs: 2, records: 15},
		{epochs: 4, records: 1}, {epochs: 4, records: 10}, {epochs: 2, records: 30, snapshot: true}, {epochs: 4, records: 10, snapshot: true},
		{restored: true, epochs: 1, records: 3}, {restored: true, epochs: 1, records: 30}, {restored: true, epochs: 3, records: 30, snapshot: true},
	} {
		for _, other.untagged = range []bool{false, true} {
			for _, broker := range []string{"runs", "restarts", "restarts from a snapshot", "restarts without last-committed"} {
				t.Run(fmt.Sprintf("%+v %s", other, broker), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) { meetOtherHistory(t, other, broker) })
				})
			}
		}
	}
}

func meetOtherHistory(t *testing.T, other otherHistory, does string) {
	w, elsewhere := &wires{dial: map[string]conn.DialFunc{}}, &wires{dial: map[string]conn.DialFunc{}}
	ms, static := newMembers(t, false)
	first, second, broker, voters := ms[0], &testMember{id: 1, fs: vfs.NewMem()}, ms[2], static[:1]
	logged, logs := observer.New(zap.ErrorLevel)
	asBroker := func(o *Options) { o.CanBeVoter, o.Logger, o.Contradicts = false, zap.New(logged), refuseOther }
	lead := func(m *testMember, on *wires, records int, followers ...*testMember) {
		m.start(t, on, voters)
		appendTo(t, m, append(followers, m), records)
		synctest.Wait()
	}
	if other.restored { // the clock stands still, so both write the same first epoch
		lead(second, elsewhere, 10)
		second.kill(elsewhere)
	}
	broker.start(t, w, voters, asBroker)
	for range 2 {
		lead(first, w, 10, broker)
		first.kill(w)
	}
	kept := broker.node.view.Load().committed
	if does == "restarts from a snapshot" {
		broker.compact(t, "own", false)
	}
	if does != "runs" {
		broker.kill(w)
		if does == "restarts without last-committed" {
			if err := broker.fs.Remove(broker.node.o.Dir + "/" + committedFile); err != nil {
				t.Fatal(err)
			}
		}
		broker.start(t, w, voters, asBroker)
		if l := broker.node.Leader(); l.Leader != ids.NoNode {
			t.Errorf("it would register at %v before it has compared the histories", l)
		}
	}

	time.Sleep(time.Second)
	if other.untagged {
		second.onRequest = withoutHistory
	}
	for range other.epochs - 1 {
		lead(second, elsewhere, other.records)
		second.kill(elsewhere)
	}
	lead(second, elsewhere, other.records)
	if other.snapshot {
		second.compact(t, "other", other.untagged)
	}
	w.mu.Lock()
	w.dial["node:1"] = elsewhere.dial["node:1"]
	w.mu.Unlock()
	time.Sleep(12 * time.Second)
	appendTo(t, second, []*testMember{second}, 30)
	time.Sleep(2 * time.Second)
	if n := broker.node; n.OtherHistory() == nil || n.EndOffset() != kept.End || n.Leader().Leader != ids.NoNode || logs.Len() == 0 {
		t.Errorf("error %v, %d lines, leader %v; the log ends at %d, want %d", n.OtherHistory(), logs.Len(), n.Leader(), n.EndOffset(), kept.End)
	}
	second.kill(w)

	first.onRequest = second.onRequest
	lead(first, w, 1, broker)
	if err := broker.node.OtherHistory(); err != nil {
		t.Errorf("with the first controller: %v", err)
	}
	first.kill(w)
	broker.kill(w)
}

// TestBrokerFollowsWithoutHistories lets a broker miss records, elections and snapshots of a leader that names no history.
//
// Apache Kafka sends no history. A conflict with it goes unnoticed in these cases:
//   - The other log is already longer and has fitting epochs, or arrives as a later snapshot.
//   - Their snapshot has replaced the first batch of an epoch. Until the next election, only that epoch's number is
//     compared.
//   - gregor starts on one of their folders for the first time, and meets an old copy from the last epoch.
func TestBrokerFollowsWithoutHistories(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &wires{dial: map[string]conn.DialFunc{}}
		ms, static := newMembers(t, false)
		lead, broker := ms[0], ms[2]
		lead.onRequest = withoutHistory
		logged, logs := observer.New(zap.ErrorLevel)
		for round := range 8 {
			time.Sleep(time.Second)
			lead.start(t, w, static[:1])
			appendTo(t, lead, ms[:1], 5)
			if round&1 != 0 {
				lead.compact(t, "own", true)
			}
			broker.start(t, w, static[:1], func(o *Options) { o.CanBeVoter, o.Logger, o.Contradicts = false, zap.New(logged), refuseOther })
			appendTo(t, lead, []*testMember{broker}, 1)
			if round&2 != 0 {
				broker.compact(t, "own", true)
			}
			broker.kill(w)
			lead.kill(w)
		}
		if logs.Len() > 0 {
			t.Error(logs.All()[0].Message)
		}
	})
}

// TestRestoredVotersElectTheLastOne starts two of three voters with an old copy of their folders.
func TestRestoredVotersElectTheLastOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &wires{dial: map[string]conn.DialFunc{}}
		ms, static := newMembers(t, false)
		for _, m := range ms {
			m.onReply = func(kmsg.Response) { time.Sleep(time.Millisecond) } // the time of a flush
			m.start(t, w, static)
		}
		appendTo(t, leaderOf(t, ms), ms, 10)
		copies := []*vfs.Mem{ms[0].fs.CrashClone(0, rand.New(rand.NewPCG(1, 1))), ms[1].fs.CrashClone(0, rand.New(rand.NewPCG(1, 1))), ms[2].fs}
		appendTo(t, leaderOf(t, ms), ms, 10)
		time.Sleep(time.Second)
		for _, m := range ms {
			m.kill(w)
		}
		for i, m := range slices.Backward(ms) {
			m.fs = copies[i]
			// Restored voters that hear from each other first cannot know what they lack.
			m.onReply = func(kmsg.Response) { time.Sleep(time.Duration(21-10*i) * time.Millisecond) }
			m.start(t, w, static, func(o *Options) { o.Config.ElectionTimeout = time.Duration(1+2*i) * time.Second })
		}
		for _, m := range ms {
			m.rec.wait(t, "all records", func() bool { return len(m.rec.records) == 20 })
		}
		for _, m := range ms {
			m.kill(w)
		}
	})
}

func TestLastVoterKeepsTheMetadata(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &wires{dial: map[string]conn.DialFunc{}}
		ms, static := newMembers(t, false)
		wiped, last := ms[:2], ms[2]
		for _, m := range ms {
			m.start(t, w, static)
		}
		appendTo(t, leaderOf(t, ms), ms, 20)
		time.Sleep(time.Second)
		wipe := func() {
			for _, m := range wiped {
				m.kill(w)
			}
			for _, m := range wiped {
				m.fs = vfs.NewMem()
				m.start(t, w, static)
			}
		}
		last.kill(w)
		wipe()
		lead := leaderOf(t, wiped)
		appendTo(t, lead, wiped, 3)
		last.start(t, w, static)
		time.Sleep(20 * time.Second)
		if last.node.OtherHistory() == nil || last.node.EndOffset() != 21 {
			t.Errorf("the log ends at %d, and the error is %v", last.node.EndOffset(), last.node.OtherHistory())
		}
		appendTo(t, lead, wiped, 1)

		// Empty voters that reach the last one elect it, and not each other.
		for _, m := range wiped {
			m.kill(w)
			m.onReply = func(kmsg.Response) { time.Sleep(time.Millisecond) } // the time of a flush
		}
		wipe()
		for _, m := range ms {
			m.rec.wait(t, "the first records", func() bool { return len(m.rec.records) == 20 })
		}
		for _, m := range ms {
			m.kill(w)
		}
	})
}

func FuzzHistory(f *testing.F) {
	f.Add(encodeHistory(raft.History{End: 9, Epochs: []raft.EpochOrigin{{Epoch: 1, Time: 5}, {Epoch: 3, Start: 4, Time: 7}}}), int64(4))
	f.Fuzz(func(t *testing.T, b []byte, end int64) {
		h := decodeHistory(b)
		if h != nil && (!bytes.Equal(encodeHistory(*h), b) || h.Latest(1).Contradicts(h.Before(ids.Offset(end)))) {
			t.Fatalf("%+v changes when it is encoded, or contradicts its own beginning", h.Epochs)
		}
	})
}
