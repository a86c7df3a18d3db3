package groupcoord

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/protocol/frame"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// stateStore is a deliverystate.Persister in memory. Each request is answered by a goroutine.
type stateStore struct {
	mu     sync.Mutex
	states map[deliverystate.Key]deliverystate.State
	fail   *kerr.Error // the error of all requests; nil = they succeed
	calls  []string
	delay  chan struct{} // if not nil, new requests wait until it is closed
}

func (s *stateStore) call(name string, k deliverystate.Key, change func(), done func(*kerr.Error)) {
	delay := s.delay
	go func() {
		if delay != nil {
			<-delay
		}
		s.mu.Lock()
		s.calls = append(s.calls, fmt.Sprintf("%s %s-%d", name, k.Group, k.Partition))
		err := s.fail
		if err == nil {
			change()
		}
		s.mu.Unlock()
		done(err)
	}()
}

// While ignores its condition, because a stateStore makes no retries.
func (s *stateStore) While(func() bool) deliverystate.Persister { return s }

func (s *stateStore) Initialize(k deliverystate.Key, first deliverystate.State, done func(*kerr.Error)) {
	epoch, start := first.StateEpoch, first.StartOffset
	s.call("initialize", k, func() {
		if s.states == nil {
			s.states = map[deliverystate.Key]deliverystate.State{}
		}
		s.states[k] = deliverystate.State{StateEpoch: epoch, StartOffset: start, DeliveryCompleteCount: -1}
	}, done)
}

func (s *stateStore) Delete(k deliverystate.Key, done func(*kerr.Error)) {
	s.call("delete", k, func() { delete(s.states, k) }, done)
}

func (s *stateStore) ReadSummary(k deliverystate.Key, _ ids.LeaderEpoch, done func(deliverystate.State, *kerr.Error)) {
	found := deliverystate.State{StartOffset: -1}
	s.call("summary", k, func() {
		if state, ok := s.states[k]; ok {
			found = state
		}
	}, func(err *kerr.Error) { done(found, err) })
}

func (s *stateStore) Load(deliverystate.Key, ids.LeaderEpoch, deliverystate.Epochs, func(deliverystate.State, *kerr.Error)) {
	panic("only the leader of a partition loads a state")
}

func (s *stateStore) Read(_ deliverystate.Key, leader ids.LeaderEpoch, done func(deliverystate.State, *kerr.Error)) {
	if leader != ids.NoEpoch {
		panic("the group coordinator must not fence the leader of a partition")
	}
	go done(deliverystate.State{}, kerr.CoordinatorNotAvailable) // the lag is then computed from the summary
}

func (s *stateStore) Write(deliverystate.Key, deliverystate.State, func(*kerr.Error)) {
	panic("the group coordinator does not write states")
}

// logEndsAt100 says that all partitions end at offset 100.
func logEndsAt100(partitions []deliverystate.Backlog, done func([]LogEnd)) {
	go done(slices.Repeat([]LogEnd{{Offset: 100}}, len(partitions)))
}

// shareClient is a member of a share group.
type shareClient struct {
	h      *testCoordinator
	id     string
	epoch  int32
	topics []string
	has    string
	last   *kmsg.ShareGroupHeartbeatResponse
}

func (m *shareClient) heartbeat() int16 {
	r := kmsg.NewPtrShareGroupHeartbeatRequest()
	r.Version, r.GroupID, r.MemberID, r.MemberEpoch = 1, "g", m.id, m.epoch
	if m.epoch == 0 {
		if r.SubscribedTopicNames = m.topics; m.topics == nil {
			r.SubscribedTopicNames = []string{"t"}
		}
	}
	m.last = ask(func(r *kmsg.ShareGroupHeartbeatRequest, reply func(*kmsg.ShareGroupHeartbeatResponse)) {
		m.h.svc.ShareGroupHeartbeat(Caller{ClientID: "c", Host: "/h"}, r, reply)
	}, r)
	if m.last.ErrorCode == 0 {
		m.epoch = m.last.MemberEpoch
	}
	if a := m.last.Assignment; a != nil {
		m.has = ""
		for _, t := range a.TopicPartitions {
			m.has += fmt.Sprint(t.Partitions)
		}
	}
	return m.last.ErrorCode
}

func (h *testCoordinator) wait(ms int64) {
	h.clock.Advance(ms)
	synctest.Wait()
}

func TestShareGroupLives(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newTestCoordinator(nil)
		defer h.close()
		h.lead(1)
		a, b := &shareClient{h: h, id: "a"}, &shareClient{h: h, id: "b"}
		if c := a.heartbeat(); c != 0 || a.epoch != 2 || a.has != "" {
			t.Fatalf("the first member waits for the states: %d, epoch %d, %s", c, a.epoch, a.has)
		}
		h.wait(100)
		if c := a.heartbeat(); c != 0 || a.epoch != 3 || a.has != "[0 1 2 3]" {
			t.Fatalf("then it gets all partitions: %d, epoch %d, %s", c, a.epoch, a.has)
		}
		b.heartbeat()
		h.wait(100)
		if a.heartbeat() != 0 || b.heartbeat() != 0 || len(a.has) != len("[0 1]") || len(b.has) != len("[0 1]") || a.has == b.has {
			t.Fatalf("two members divide them: %s and %s", a.has, b.has)
		}
		before := a.has
		h.resign()
		h.lead(2)
		h.wait(100)
		if a.heartbeat() != 0 || a.has != before || a.last.Assignment != nil {
			t.Fatalf("after a move of the coordinator: %+v", a.last)
		}
		a.epoch = -1
		if c := a.heartbeat(); c != 0 || a.last.MemberEpoch != -1 {
			t.Fatalf("leaves: %+v", a.last)
		}
		h.wait(100)
		if b.heartbeat(); b.has != "[0 1 2 3]" {
			t.Fatalf("the other gets all partitions: %s", b.has)
		}
		h.wait(50_000)
		if c := b.heartbeat(); c != kerr.UnknownMemberID.Code {
			t.Fatalf("after its session: %d", c)
		}
		if n := strings.Count(strings.Join(h.states.calls, "\n"), "initialize"); n != 4 {
			t.Fatalf("states are initialized once: %q", h.states.calls)
		}
	})
}

// If the states of partitions cannot be created, the group requests them again. It does not assign
// partitions without a state.
func TestStatesAreRequestedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newTestCoordinator(nil)
		defer h.close()
		h.lead(1)
		h.states.fail = kerr.CoordinatorNotAvailable
		a := &shareClient{h: h, id: "a"}
		a.heartbeat()
		h.wait(100)
		h.states.fail = nil
		if a.heartbeat(); a.has != "" {
			t.Fatalf("a partition without state: %s", a.has)
		}
		h.wait(5_000)
		if a.heartbeat(); a.has != "[0 1 2 3]" {
			t.Fatalf("after %q: %q", h.states.calls, a.has)
		}
	})
}

// A new coordinator requests the partition states that the former coordinator could not create.
func TestANewCoordinatorInitializesStates(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newTestCoordinator(nil)
		defer h.close()
		h.lead(1)
		h.states.fail = kerr.CoordinatorNotAvailable
		a := &shareClient{h: h, id: "a"}
		a.heartbeat()
		h.states.fail = nil
		h.resign()
		h.lead(2)
		h.wait(100)
		if a.heartbeat(); a.has != "[0 1 2 3]" {
			t.Fatalf("after %q: %q", h.states.calls, a.has)
		}
	})
}

// The result of a former coordinator's request must not write records from that coordinator's state.
func TestANewCoordinatorIgnoresTheResultsOfItsPredecessor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newTestCoordinator(nil)
		defer h.close()
		h.lead(1)
		late := make(chan struct{})
		h.states.delay = late
		(&shareClient{h: h, id: "a"}).heartbeat()
		h.states.delay = nil
		h.resign()
		h.lead(2)
		h.wait(100)
		before := len(h.written(t))
		close(late)
		synctest.Wait()
		if after := len(h.written(t)); after != before {
			t.Errorf("the late result wrote %d records", after-before)
		}
	})
}

// The offsets of an empty group can be altered, described and deleted. When the group is deleted, its
// partition states are deleted too.
func TestOffsetsOfAShareGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newTestCoordinator(nil)
		defer h.close()
		h.lead(1)
		alter := kmsg.NewPtrAlterShareGroupOffsetsRequest()
		alter.GroupID, alter.Topics = "g", []kmsg.AlterShareGroupOffsetsRequestTopic{{Topic: "t", Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{
			{Partition: 9, StartOffset: 1}, {Partition: 2, StartOffset: 7}, {Partition: -1, StartOffset: 1}}}}
		topics := ask(h.svc.AlterShareGroupOffsets, alter).Topics
		if p := topics[0].Partitions; p[0].ErrorCode != kerr.UnknownTopicOrPartition.Code || p[1].ErrorCode != 0 || p[2].ErrorCode != kerr.UnknownTopicOrPartition.Code {
			t.Fatalf("altered: %+v", topics)
		}
		describe := kmsg.NewPtrDescribeShareGroupOffsetsRequest()
		describe.Version, describe.Groups = 1, []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: "g"}}
		described := func() string {
			g := ask(h.svc.DescribeShareGroupOffsets, describe).Groups[0]
			out := fmt.Sprint(g.ErrorCode)
			for _, t := range g.Topics {
				for _, p := range t.Partitions {
					out += fmt.Sprintf(" %s-%d:%d lag %d", t.Topic, p.Partition, p.StartOffset, p.Lag)
				}
			}
			return out
		}
		if got := described(); got != "0 t-2:7 lag -1" {
			t.Fatalf("not read yet: %s", got)
		}
		key := deliverystate.Key{Group: "g", TopicID: ids.TopicID{15: 7}, Partition: 2}
		h.states.states[key] = deliverystate.State{StartOffset: 7, DeliveryCompleteCount: 3}
		if got := described(); got != "0 t-2:7 lag 90" {
			t.Fatalf("read: %s", got)
		}
		describe.Groups[0].Topics = []kmsg.DescribeShareGroupOffsetsRequestGroupTopic{{Topic: "t", Partitions: []int32{9}}}
		if got := described(); got != "0 t-9:-1 lag -1" || slices.Contains(h.states.calls, "summary g-9") {
			t.Fatalf("a partition that does not exist: %s after %q", got, h.states.calls)
		}
		// The state of a partition that is named more than MaxRepeats times is read, or changed, only MaxRepeats times.
		const most = frame.MaxRepeats
		before := len(h.states.calls)
		describe.Groups[0].Topics = []kmsg.DescribeShareGroupOffsetsRequestGroupTopic{{Topic: "t", Partitions: slices.Repeat([]int32{2}, most+1)}}
		read := ask(h.svc.DescribeShareGroupOffsets, describe).Groups[0].Topics[0].Partitions
		if n := len(h.states.calls) - before; n != most || read[most-1].ErrorCode != 0 || read[most].ErrorCode != kerr.InvalidRequest.Code {
			t.Fatalf("a partition that is named too often: read %d times, %+v", n, read)
		}
		often := *alter
		often.GroupID, often.Topics = "often", []kmsg.AlterShareGroupOffsetsRequestTopic{{Topic: "t", Partitions: slices.Repeat(alter.Topics[0].Partitions[1:2], most+1)}}
		changed := ask(h.svc.AlterShareGroupOffsets, &often).Topics[0].Partitions
		if changed[most-1].ErrorCode != 0 || changed[most].ErrorCode != kerr.InvalidRequest.Code {
			t.Fatalf("a partition that is altered too often: %+v", changed)
		}
		if c := ask(h.svc.DeleteGroups, &kmsg.DeleteGroupsRequest{Groups: []string{"often"}}).Groups[0].ErrorCode; c != 0 {
			t.Fatal(kerr.ErrorForCode(c))
		}
		describe.Groups[0].Topics = nil
		remove := kmsg.NewPtrDeleteShareGroupOffsetsRequest()
		remove.GroupID, remove.Topics = "g", []kmsg.DeleteShareGroupOffsetsRequestTopic{{Topic: "t"}, {Topic: "u"}}
		deleted := func() string { return fmt.Sprint(ask(h.svc.DeleteShareGroupOffsets, remove).Topics) }
		h.states.fail = kerr.CoordinatorNotAvailable
		if got := deleted(); !strings.Contains(got, " 15 ") {
			t.Fatalf("without a share coordinator: %s", got)
		}
		h.states.fail = nil
		if got := deleted(); len(h.states.states) != 0 || !strings.Contains(got, "[{t ") || !strings.Contains(got, "{u ") {
			t.Fatalf("again: %s, left %v", got, h.states.states)
		}
		if got := described(); got != "0" {
			t.Fatalf("deleted: %s", got)
		}
		ask(h.svc.AlterShareGroupOffsets, alter)
		if c := ask(h.svc.DeleteGroups, &kmsg.DeleteGroupsRequest{Groups: []string{"g"}}).Groups[0].ErrorCode; c != 0 || len(h.states.states) != 0 {
			t.Fatalf("the group is deleted: %d, left %v", c, h.states.states)
		}
		if c := ask(h.svc.DeleteGroups, &kmsg.DeleteGroupsRequest{Groups: []string{"g"}}).Groups[0].ErrorCode; c != kerr.GroupIDNotFound.Code {
			t.Fatalf("once: %d", c)
		}
	})
}

// A group id can belong to only one kind of group.
func TestShareGroupsAreNoOtherGroups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newTestCoordinator(nil)
		defer h.close()
		h.lead(1)
		s := &shareClient{h: h, id: "s"}
		s.heartbeat()
		c := &consumerClient{h: h, id: "c"}
		if got := c.heartbeat(nil); got != kerr.GroupIDNotFound.Code || *c.last.ErrorMessage != "Group g is not a consumer group." {
			t.Fatalf("a consumer: %+v", c.last)
		}
		if got := ask(h.svc.OffsetCommit, commitOf("g", "t", 9, 5)).Topics[0].Partitions[0].ErrorCode; got != kerr.GroupIDNotFound.Code {
			t.Fatalf("a commit: %d", got)
		}
		if got := ask(h.svc.OffsetFetch, fetchOf("g", 8, "t", 0)).Groups[0]; got.ErrorCode != 0 ||
			got.Topics[0].Partitions[0].Offset != -1 {
			t.Fatalf("a fetch: %+v", got)
		}
		list := kmsg.NewPtrListGroupsRequest()
		list.Version, list.TypesFilter, list.StatesFilter = 5, []string{"Share"}, []string{"stable"}
		if got := ask(h.svc.ListGroups, list).Groups; len(got) != 1 || got[0].GroupType != "share" || got[0].ProtocolType != "share" {
			t.Fatalf("listed: %+v", got)
		}
		h.wait(100 * 24 * 3600_000) // all sessions end, and all offsets expire
		if got := ask(h.svc.ListGroups, &kmsg.ListGroupsRequest{Version: 5}).Groups; len(got) != 1 || got[0].GroupState != "Empty" {
			t.Fatalf("a share group does not expire: %+v", got)
		}
	})
}

// If the first record of a group is committed too late, the group requests the states of its partitions
// again.
func TestANewGroupIsCommittedLate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newTestCoordinator(nil)
		defer h.close()
		h.lead(1)
		h.log.Hold = true
		r := kmsg.NewPtrShareGroupHeartbeatRequest()
		r.Version, r.GroupID, r.MemberID, r.SubscribedTopicNames = 1, "g", "a", []string{"t"}
		h.svc.ShareGroupHeartbeat(Caller{ClientID: "c", Host: "/h"}, r, func(*kmsg.ShareGroupHeartbeatResponse) {})
		synctest.Wait()
		h.wait(5_000) // offsets.commit.timeout.ms
		h.log.Hold = false
		h.log.Commit(0)
		h.log.Commit(1)
		h.wait(1_000)
		h.wait(1_000)
		a := &shareClient{h: h, id: "a"}
		a.heartbeat()
		h.wait(1_000)
		if a.heartbeat(); a.has != "[0 1 2 3]" {
			t.Errorf("after %q: %q", h.states.calls, a.has)
		}
	})
}

// An altered offset is acknowledged only if the group has recorded that the partition has a state.
// Otherwise a new state, with another start offset, would replace it.
func TestAnAlteredOffsetIsNotRecorded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newTestCoordinator(nil)
		defer h.close()
		h.lead(1)
		appends := 0
		h.log.Fail = func(int32) error {
			if appends++; appends == 2 {
				return kerr.NotEnoughReplicas
			}
			return nil
		}
		alter := kmsg.NewPtrAlterShareGroupOffsetsRequest()
		alter.GroupID, alter.Topics = "g", []kmsg.AlterShareGroupOffsetsRequestTopic{{Topic: "t", Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{
			{Partition: 2, StartOffset: 7}}}}
		if got := ask(h.svc.AlterShareGroupOffsets, alter).Topics[0].Partitions[0].ErrorCode; got == 0 || appends != 2 {
			t.Errorf("error %d after %d appends", got, appends)
		}
	})
}
