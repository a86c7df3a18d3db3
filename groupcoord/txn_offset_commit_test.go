package groupcoord

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"

	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func txnCommitOf(group string, version int16, producer int64, offsets map[int32]int64) *kmsg.TxnOffsetCommitRequest {
	r := kmsg.NewPtrTxnOffsetCommitRequest()
	r.Version, r.Group, r.ProducerID, r.TransactionalID = version, group, producer, fmt.Sprint("txn-", producer)
	t := kmsg.NewTxnOffsetCommitRequestTopic()
	t.Topic = "t"
	for p, offset := range offsets {
		x := kmsg.NewTxnOffsetCommitRequestTopicPartition()
		x.Partition, x.Offset = p, offset
		t.Partitions = append(t.Partitions, x)
	}
	r.Topics = append(r.Topics, t)
	return r
}

// txnCommit sends a TxnOffsetCommit and returns the error code of the first partition in the response.
func (h *testCoordinator) txnCommit(r *kmsg.TxnOffsetCommitRequest) int16 {
	return ask(h.confirmedTxnCommit, r).Topics[0].Partitions[0].ErrorCode
}

func (h *testCoordinator) confirmedTxnCommit(r *kmsg.TxnOffsetCommitRequest, reply func(*kmsg.TxnOffsetCommitResponse)) {
	h.svc.TxnOffsetCommit(nil, r, nil, reply)
}

func (h *testCoordinator) endTransaction(producer int64, commit bool) error {
	err := errors.New("no answer")
	h.svc.EndTransaction(h.svc.PartitionOf("g"), runtime.Marker{ProducerID: producer, Commit: commit}, func(e error) { err = e })
	synctest.Wait()
	return err
}

// fetched() returns the offsets of group g, with error codes as negative numbers.
func (h *testCoordinator) fetched(stable bool) (out [4]int64) {
	r := fetchOf("g", 8, "t", 0, 1, 2, 3)
	r.RequireStable = stable
	for i, p := range ask(h.svc.OffsetFetch, r).Groups[0].Topics[0].Partitions {
		out[i] = p.Offset
		if p.ErrorCode != 0 {
			out[i] = -int64(p.ErrorCode)
		}
	}
	return out
}

// offsetModel determines in the simplest way what OffsetFetch must return.
type offsetModel struct {
	written   int // number of records so far; it shows which of two offsets was written later
	committed [4]modelOffset
	pending   map[int64]map[int32]modelOffset // by producer id and partition
}

type modelOffset struct {
	offset  int64
	written int
}

func (m *offsetModel) fetched(stable bool) (out [4]int64) {
	for p := range out {
		if out[p] = m.committed[p].offset; m.committed[p].written == 0 {
			out[p] = -1
		}
		for _, offsets := range m.pending {
			if _, open := offsets[int32(p)]; open && stable {
				out[p] = -int64(kerr.UnstableOffsetCommit.Code)
			}
		}
	}
	return out
}

func (m *offsetModel) end(producer int64, commit bool) {
	for p, o := range m.pending[producer] {
		if commit && o.written > m.committed[p].written {
			m.committed[p] = o
		}
	}
	delete(m.pending, producer)
}

// After each step, the committed and pending offsets must be equal to those of the model. They must
// still be equal after the coordinator has loaded its log again.
func TestTransactionalOffsetsAreTheReplayOfTheLog(t *testing.T) {
	for seed := range uint64(30) {
		synctest.Test(t, func(t *testing.T) {
			rnd := rand.New(rand.NewPCG(seed, 1))
			h := newTestCoordinator(nil)
			defer h.close()
			epoch := ids.LeaderEpoch(1)
			h.lead(epoch)
			m := &offsetModel{pending: map[int64]map[int32]modelOffset{}}
			for step := range 60 {
				p, offset, producer := rnd.Int32N(4), rnd.Int64N(1000), 1+rnd.Int64N(3)
				switch rnd.IntN(6) {
				case 0, 1:
					m.written++
					m.committed[p] = modelOffset{offset, m.written}
					r := commitOf("g", "t", 8, 0)
					r.Topics[0].Partitions[0].Partition, r.Topics[0].Partitions[0].Offset = p, offset
					ask(h.svc.OffsetCommit, r)
				case 2, 3:
					m.written++
					if m.pending[producer] == nil {
						m.pending[producer] = map[int32]modelOffset{}
					}
					m.pending[producer][p] = modelOffset{offset, m.written}
					if c := h.txnCommit(txnCommitOf("g", 5, producer, map[int32]int64{p: offset})); c != 0 {
						t.Fatalf("seed %d, step %d: error code %d", seed, step, c)
					}
				case 4:
					commit := rnd.IntN(2) == 0
					m.end(producer, commit)
					if err := h.endTransaction(producer, commit); err != nil {
						t.Fatalf("seed %d, step %d: %v", seed, step, err)
					}
				default:
					h.resign()
					epoch++
					h.lead(epoch)
				}
				for _, stable := range []bool{false, true} {
					if got, want := h.fetched(stable), m.fetched(stable); got != want {
						t.Fatalf("seed %d, step %d, stable %v: fetched %v, want %v", seed, step, stable, got, want)
					}
				}
			}
		})
	}
}

func TestTxnOffsetCommitErrors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newTestCoordinator(nil)
		defer h.close()
		want := func(what string, r *kmsg.TxnOffsetCommitRequest, code *kerr.Error) {
			t.Helper()
			if got := h.txnCommit(r); got != code.Code {
				t.Errorf("%s: error code %d, want %v", what, got, code)
			}
		}
		offset := map[int32]int64{0: 5}
		want("no coordinator", txnCommitOf("g", 5, 1, offset), kerr.NotCoordinator)
		h.lead(1)
		ask(h.svc.OffsetCommit, commitOf("other", "t", 8, 5))
		ask(h.svc.OffsetCommit, commitOf("another", "t", 8, 5))
		h.resign()
		h.log.Blocked = make(chan struct{})
		h.lead(2)
		want("loading", txnCommitOf("g", 2, 1, offset), kerr.CoordinatorLoadInProgress)
		want("loading, old client", txnCommitOf("g", 1, 1, offset), kerr.CoordinatorNotAvailable)
		close(h.log.Blocked)
		synctest.Wait()
		want("no group", txnCommitOf("", 5, 1, offset), kerr.InvalidGroupID)
		want("no partition", txnCommitOf("g", 5, 1, map[int32]int64{9: 1}), kerr.UnknownTopicOrPartition)
		member := txnCommitOf("g", 5, 1, offset)
		member.Generation, member.MemberID = 3, "m"
		want("member of a group that does not exist", member, kerr.IllegalGeneration)
		h.log.Fail = func(int32) error { return kerr.InvalidProducerEpoch }
		want("fenced producer", txnCommitOf("g", 5, 1, offset), kerr.InvalidProducerEpoch)
		if err := h.endTransaction(1, true); !errors.Is(err, kerr.InvalidProducerEpoch) {
			t.Errorf("marker of a fenced producer: %v", err)
		}
	})
}

// A topic that is deleted and created again does not inherit the offsets, even if the coordinator did not
// learn of the deletion.
func TestTransactionalOffsetsOfARecreatedTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newTestCoordinator(nil)
		defer h.close()
		h.lead(1)
		if code := h.txnCommit(txnCommitOf("g", 5, 1, map[int32]int64{0: 10})); code != 0 {
			t.Fatal(code)
		}
		if err := h.endTransaction(1, true); err != nil || h.fetched(false)[0] != 10 {
			t.Fatal(err, h.fetched(false))
		}
		h.resign()
		h.topics["t"] = catalogEntry{ids.TopicID{15: 9}, 4}
		h.lead(2)
		if got := h.fetched(false); got != [4]int64{-1, -1, -1, -1} {
			t.Errorf("offsets %v", got)
		}
	})
}
