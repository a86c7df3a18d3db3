package groupcoord

import (
	"testing"
	"testing/synctest"

	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// OffsetCommit calls CommitOffsets without an outbox.
func (s *Service) OffsetCommit(req *kmsg.OffsetCommitRequest, reply func(*kmsg.OffsetCommitResponse)) {
	s.CommitOffsets(nil, req, nil, reply)
}

// outbox counts the replies that were added and sent, and the calls of Send.
type outbox struct{ in, sent, sends int }

func (o *outbox) Send() { o.sends, o.sent = o.sends+1, o.in }

// busy() blocks the group's shard until the returned function is called. Operations that arrive
// meanwhile are queued. The shard then takes all of them together.
func (h *testCoordinator) busy(group string) func() {
	begun, stop := make(chan struct{}), make(chan struct{})
	h.svc.do(group, func(*shard, int64) runtime.Outcome { close(begun); <-stop; return runtime.Outcome{} }, nil)
	<-begun
	return func() { close(stop) }
}

// Queued commits of one group share one append, and their replies are sent together.
func TestCommitsOfAGroupShareAnAppend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newTestCoordinator(nil)
		defer h.svc.Close()
		h.lead(1)
		ask(h.svc.OffsetCommit, commitOf("g", "t", 8, 1)) // creates the group
		release := h.busy("g")
		before := h.log.Appends(h.svc.PartitionOf("g"))
		out := &outbox{}
		commit := func(offset int64) {
			h.svc.CommitOffsets(nil, commitOf("g", "t", 8, offset), out, func(r *kmsg.OffsetCommitResponse) {
				if c := r.Topics[0].Partitions[0].ErrorCode; c != 0 {
					t.Errorf("commit of %d: %v", offset, kerr.ErrorForCode(c))
				}
				out.in++
			})
		}
		for offset := int64(2); offset < 13; offset++ {
			commit(offset)
		}
		release()
		synctest.Wait()
		if n := h.log.Appends(h.svc.PartitionOf("g")) - before; n != 1 || out.sent != 11 || out.sends != 1 {
			t.Errorf("11 commits took %d appends; %d replies were sent at %d times", n, out.sent, out.sends)
		}
		if got := ask(h.svc.OffsetFetch, fetchOf("g", 8, "t", 0)).Groups[0].Topics[0].Partitions[0].Offset; got != 12 {
			t.Errorf("offset %d is committed, not the last one", got)
		}
	})
}

// The reply to a commit is sent in every case: when the commit is refused or times out, and when the
// leadership ends while the commit waits in the queue or for replication.
func TestEveryCommitIsAnswered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newTestCoordinator(nil)
		defer h.svc.Close()
		out := &outbox{}
		var codes []int16
		commit := func(topic string) {
			h.svc.CommitOffsets(nil, commitOf("g", topic, 8, 1), out, func(r *kmsg.OffsetCommitResponse) {
				out.in++
				codes = append(codes, r.Topics[0].Partitions[0].ErrorCode)
			})
			synctest.Wait()
		}
		want := func(n int, last *kerr.Error) {
			t.Helper()
			if out.in != n || out.sent != n || codes[n-1] != last.Code {
				t.Fatalf("%d replies, %d sent, the last with %v; want %d and %v", out.in, out.sent, codes, n, last)
			}
		}
		commit("t")
		want(1, kerr.NotCoordinator)
		h.lead(1)
		commit("no such topic")
		want(2, kerr.UnknownTopicOrPartition)
		h.log.Fail = func(int32) error { return kerr.NotEnoughReplicas }
		commit("t")
		want(3, kerr.CoordinatorNotAvailable)
		h.log.Fail, h.log.Hold = nil, true
		commit("t")
		h.clock.Advance(5000)
		synctest.Wait()
		want(4, kerr.CoordinatorNotAvailable)
		commit("t") // this commit waits for replication
		release := h.busy("g")
		commit("t") // this commit waits in the queue
		h.resign()
		release()
		synctest.Wait()
		want(6, kerr.NotCoordinator)
	})
}

// A commit depends on earlier operations that create the group or change its members. This also
// applies if all these operations are queued together.
func TestCommitsDependOnEarlierOperations(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newTestCoordinator(nil)
		defer h.svc.Close()
		h.lead(1)
		var codes []int16
		commit := func(generation int32) {
			req := commitOf("g", "t", 8, 1)
			req.Generation, req.MemberID = generation, "m"
			if generation < 0 {
				req.MemberID = ""
			}
			h.svc.CommitOffsets(nil, req, nil, func(r *kmsg.OffsetCommitResponse) {
				codes = append(codes, r.Topics[0].Partitions[0].ErrorCode)
			})
		}
		for _, generation := range []int32{3, -1, 3} {
			commit(generation)
			synctest.Wait()
		}
		ask(h.svc.DeleteGroups, &kmsg.DeleteGroupsRequest{Version: 2, Groups: []string{"g"}})
		commit(3)
		synctest.Wait()
		alone := codes
		codes = nil
		release := h.busy("g")
		commit(3)
		commit(-1)
		commit(3)
		h.svc.DeleteGroups(&kmsg.DeleteGroupsRequest{Version: 2, Groups: []string{"g"}}, func(*kmsg.DeleteGroupsResponse) {})
		commit(3)
		release()
		synctest.Wait()
		if len(codes) != 4 || [4]int16(codes) != [4]int16(alone) {
			t.Errorf("in one go %v, one after the other %v", codes, alone)
		}
		if codes[0] == codes[2] {
			t.Errorf("a commit of generation 3 gets %d before and after the group is made", codes[0])
		}
	})
}

// Java's consumers stop committing for a deleted topic only after UNKNOWN_TOPIC_OR_PARTITION.
func TestCommitForAnUnknownTopicID(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newTestCoordinator(nil)
		defer h.svc.Close()
		h.lead(1)
		for member, want := range map[string]*kerr.Error{"": kerr.UnknownTopicID, "m": kerr.UnknownTopicOrPartition} {
			req := commitOf("g", "", 10, 1)
			req.MemberID, req.Topics[0].TopicID = member, [16]byte{0xde, 0xad}
			if got := ask(h.svc.OffsetCommit, req).Topics[0].Partitions[0].ErrorCode; got != want.Code {
				t.Errorf("member %q gets %v, want %v", member, kerr.ErrorForCode(got), want)
			}
		}
	})
}
