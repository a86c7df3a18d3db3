package groupcoord

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// line is a connection on which heartbeats may be held.
type line struct {
	release func() // releases the held heartbeat
	paced   bool
	busy    bool // another request is queued, so the heartbeat must be answered now
}

func (l *line) hold(release func()) bool {
	if l.busy {
		return false
	}
	l.release = release
	return true
}

// send sends the member's next heartbeat, which may be held.
func (m *consumerClient) send(l *line) {
	r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	r.Version, r.Group, r.MemberID, r.MemberEpoch, r.RebalanceTimeoutMillis = 1, "g", m.id, m.epoch, -1
	if m.epoch == 0 {
		r.RebalanceTimeoutMillis, r.SubscribedTopicNames, r.Topics = 30_000, []string{"t"}, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	}
	m.last = nil
	m.h.svc.ConsumerGroupHeartbeat(Caller{ClientID: "c", Host: "/h", Hold: l.hold, Paced: l.paced}, r, func(r *kmsg.ConsumerGroupHeartbeatResponse) {
		m.last = r
		if r.ErrorCode == 0 {
			m.epoch = r.MemberEpoch
		}
	})
}

func TestHeldHeartbeatsAreAnsweredWhenSomethingChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newTestCoordinator(nil)
		h.lead(1)
		la, lb := &line{}, &line{}
		a, b := &consumerClient{h: h, id: "a"}, &consumerClient{h: h, id: "b"}
		a.send(la)
		synctest.Wait()
		if a.last == nil || a.last.Assignment == nil || a.last.HeartbeatIntervalMillis != minHeartbeatInterval {
			t.Fatalf("who joins is answered: %+v", a.last)
		}
		a.send(la)
		synctest.Wait()
		if a.last != nil {
			t.Fatalf("nothing new is answered: %+v", a.last)
		}
		b.send(lb)
		h.clock.Advance(30) // the shortest interval between two assignments of a small group
		synctest.Wait()
		if a.last == nil || a.epoch != 2 || a.last.Assignment == nil || len(a.last.Assignment.Topics[0].Partitions) != 2 {
			t.Fatalf("what it has to give up: %+v", a.last)
		}
		b.send(lb) // member b joins the new epoch, and waits for the partitions of member a
		synctest.Wait()
		b.send(lb)
		b.send(lb) // the earlier of the two heartbeats is answered
		synctest.Wait()
		if b.last == nil || b.last.Assignment != nil || b.epoch != 3 {
			t.Fatalf("the older heartbeat: %+v", b.last)
		}
		b.last = nil
		a.has = []kmsg.ConsumerGroupHeartbeatRequestTopic{{TopicID: a.last.Assignment.Topics[0].TopicID, Partitions: a.last.Assignment.Topics[0].Partitions}}
		if c := a.heartbeat(nil); c != 0 { // member a reports the revocation
			t.Fatal(c)
		}
		if b.last == nil || b.last.Assignment == nil || len(b.last.Assignment.Topics[0].Partitions) != 2 {
			t.Fatalf("what it waited for: %+v", b.last)
		}
		h.clock.Advance(20_000)
		a.send(la)
		synctest.Wait()
		h.clock.Advance(1_000)
		la.release() // another request arrives on the connection
		synctest.Wait()
		if a.last == nil || a.last.HeartbeatIntervalMillis != 4_000 {
			t.Fatalf("released: %+v", a.last)
		}
		la.release() // too late, and without effect
		a.send(la)
		synctest.Wait()
		h.clock.Advance(5_000)
		synctest.Wait()
		if a.last == nil || a.last.HeartbeatIntervalMillis != minHeartbeatInterval {
			t.Fatalf("held for the whole interval: %+v", a.last)
		}
		la.busy = true
		a.send(la)
		synctest.Wait()
		if a.last == nil || a.last.HeartbeatIntervalMillis != 5_000 {
			t.Fatalf("a busy line: %+v", a.last)
		}
		la.busy = false
		a.send(la)
		synctest.Wait()
		h.resign()
		if a.last == nil || a.last.ErrorCode != kerr.NotCoordinator.Code {
			t.Fatalf("the coordinator went: %+v", a.last)
		}
		h.svc.Close()
	})
}

// When one member joins a large group, the members whose partitions stay are not disturbed. They reach the new epoch when their
// heartbeats end, with few appends.
func TestAJoinToALargeGroupTakesFewAppends(t *testing.T) {
	const members = 2500
	synctest.Test(t, func(t *testing.T) {
		h := newTestCoordinator(nil)
		h.lead(1)
		defer h.svc.Close()
		lines, all := make([]line, members), make([]*consumerClient, members)
		for i := range all {
			all[i] = &consumerClient{h: h, id: fmt.Sprint("m", i)}
			all[i].send(&lines[i])
		}
		synctest.Wait()
		h.clock.Advance(1_100)
		synctest.Wait()
		for range 3 { // the member revokes the partitions that are no longer assigned to it
			all[0].heartbeat(nil)
		}
		for range 8 {
			for i, m := range all {
				if m.last != nil {
					m.send(&lines[i])
				}
			}
			synctest.Wait()
		}
		epoch := all[1].epoch
		for _, m := range all {
			if m.epoch != epoch || m.last != nil {
				t.Fatalf("%s is in epoch %d, not %d, and has %+v", m.id, m.epoch, epoch, m.last)
			}
		}
		before := h.log.Appends(0) + h.log.Appends(1)
		one := &consumerClient{h: h, id: "one-more"}
		one.send(&line{})
		synctest.Wait()
		h.clock.Advance(1_200)
		synctest.Wait()
		if one.send(&line{}); slices.ContainsFunc(all, func(m *consumerClient) bool { return m.last != nil }) {
			t.Fatal("a member with the same partitions was answered early")
		}
		if synctest.Wait(); one.epoch != epoch+1 {
			t.Fatalf("the new member is in epoch %d", one.epoch)
		}
		h.clock.Advance(4_000)
		synctest.Wait()
		for _, m := range all {
			if m.epoch != epoch+1 {
				t.Fatalf("%s has not heard of it: epoch %d", m.id, m.epoch)
			}
		}
		if n := h.log.Appends(0) + h.log.Appends(1) - before; n > members/maxReleased+12 {
			t.Fatalf("%d appends", n)
		}

		// A second join follows before the others have reached the epoch of the first, so they skip that epoch.
		for _, id := range []string{"assigned at once", "pending"} {
			(&consumerClient{h: h, id: id}).send(&line{})
			synctest.Wait()
		}
		if all[1].heartbeat(nil); all[1].epoch != epoch+1 {
			t.Errorf("a member has reached epoch %d while an assignment was pending", all[1].epoch)
		}
		h.clock.Advance(1_000)
		synctest.Wait()
		if all[1].heartbeat(nil); all[1].epoch != epoch+3 {
			t.Errorf("the member ends in epoch %d", all[1].epoch)
		}
	})
}

// If the client no longer uses the connection of a held heartbeat, this heartbeat must not receive new
// information. The member's next heartbeat receives it.
func TestASupersededHeartbeatGetsItsOriginalAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newTestCoordinator(nil)
		h.lead(1)
		defer h.close()
		a, b := &consumerClient{h: h, id: "a"}, &consumerClient{h: h, id: "b"}
		a.send(&line{})
		synctest.Wait()
		a.send(&line{})
		synctest.Wait()
		if a.last != nil {
			t.Fatalf("not held: %+v", a.last)
		}
		given := a.epoch
		a.full(&line{})
		synctest.Wait()
		if a.last == nil || a.last.Assignment == nil || a.epoch != given {
			t.Fatalf("a full heartbeat: %+v", a.last)
		}
		if n := h.svc.Stats().HeldHeartbeats; n != 0 {
			t.Fatalf("%d heartbeats are held", n)
		}
		b.send(&line{})
		h.clock.Advance(30)
		synctest.Wait()
		a.send(&line{})
		synctest.Wait()
		if a.last == nil || a.last.Assignment == nil || len(a.last.Assignment.Topics[0].Partitions) != 2 {
			t.Fatalf("what it has to give up went to the connection before: %+v", a.last)
		}
	})
}

// full() sends a heartbeat with all fields set.
func (m *consumerClient) full(l *line) {
	r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	r.Version, r.Group, r.MemberID, r.MemberEpoch = 1, "g", m.id, m.epoch
	r.RebalanceTimeoutMillis, r.SubscribedTopicNames = 30_000, []string{"t"}
	r.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{{TopicID: m.h.topics["t"].id, Partitions: []int32{0, 1, 2, 3}}}
	m.h.svc.ConsumerGroupHeartbeat(Caller{ClientID: "c", Host: "/h", Hold: l.hold}, r, func(r *kmsg.ConsumerGroupHeartbeatResponse) {
		m.last = r
		m.epoch = r.MemberEpoch
	})
}

// Setting the clock back does not lengthen the interval in the answer to a held heartbeat.
func TestHeldHeartbeatWhenTheClockIsSet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newTestCoordinator(nil)
		h.lead(1)
		defer h.close()
		a, l := &consumerClient{h: h, id: "a"}, &line{}
		a.send(l)
		synctest.Wait()
		h.clock.Advance(20_000)
		for _, jump := range []int64{-3_600_000, 3_600_000} {
			a.send(l)
			synctest.Wait()
			h.clock.Set(jump)
			h.clock.Advance(1_000)
			l.release()
			synctest.Wait()
			if a.last == nil || a.last.HeartbeatIntervalMillis > 5_000 {
				t.Fatalf("set by %d ms: %+v", jump, a.last)
			}
			a.send(l)
			synctest.Wait()
			h.clock.Advance(5_000)
			synctest.Wait()
			if a.last == nil || a.last.ErrorCode != 0 {
				t.Fatalf("set by %d ms, and held for the whole interval: %+v", jump, a.last)
			}
		}
	})
}

// A classic member has its own session timeout, also in a consumer group. This timeout limits how long
// the member's heartbeats are held.
func TestHeartbeatsOfClassicMembersAreHeldByTheirSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newTestCoordinator(nil)
		h.lead(1)
		defer h.close()
		(&consumerClient{h: h, id: "a"}).send(&line{})
		c := &eager{name: "c"}
		for range 2 { // the second time with the new assignment
			r := c.joinRequest()
			r.Version, r.Protocols[0].Metadata = 3, classicMetadata("u")
			c.joined(ask(func(r *kmsg.JoinGroupRequest, reply func(*kmsg.JoinGroupResponse)) {
				h.svc.JoinGroup(Caller{ClientID: "c", Host: "/h"}, r, reply)
			}, r))
			sync := kmsg.NewPtrSyncGroupRequest()
			sync.Version, sync.Group, sync.MemberID, sync.Generation = 3, "g", c.member, c.gen
			if s := ask(h.svc.SyncGroup, sync); s == nil || s.ErrorCode != 0 {
				t.Fatalf("%+v synced %+v", *c, s)
			}
			h.clock.Advance(30)
			synctest.Wait()
		}
		beat := kmsg.NewPtrHeartbeatRequest()
		beat.Group, beat.MemberID, beat.Generation = "g", c.member, c.gen
		var got *kmsg.HeartbeatResponse
		h.svc.Heartbeat(Caller{Hold: (&line{}).hold}, beat, func(r *kmsg.HeartbeatResponse) { got = r })
		synctest.Wait()
		h.clock.Advance(1_999)
		synctest.Wait()
		if got != nil {
			t.Fatalf("not held: %+v", got)
		}
		h.clock.Advance(1)
		synctest.Wait()
		if got == nil || got.ErrorCode != 0 {
			t.Fatalf("held for more than a third of its session: %+v", got)
		}
	})
}

// The threads of the Java client spin while a heartbeat is unanswered after its interval.
func TestPacedHeartbeatsAreAnsweredWithinTheirInterval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newTestCoordinator(nil)
		defer h.close()
		h.lead(1)
		a, l := &consumerClient{h: h, id: "a"}, &line{paced: true}
		var intervals []int32
		for i := range 40 {
			told := int32(0)
			if a.last != nil {
				told = a.last.HeartbeatIntervalMillis
			}
			a.send(l)
			synctest.Wait()
			held := int32(0)
			for ; a.last == nil; held += 50 {
				h.clock.Advance(50)
				synctest.Wait()
			}
			if i > 0 && (held >= told || held < told*3/4) {
				t.Fatalf("held for %d ms after the interval %d ms", held, told)
			}
			intervals = append(intervals, a.last.HeartbeatIntervalMillis)
		}
		if got := fmt.Sprint(slices.Compact(intervals)); got != "[500 4100]" {
			t.Fatalf("each change of the interval leaves the member without a held heartbeat: %s", got)
		}
		h.resign()
		h.lead(2)
		a.send(l)
		if synctest.Wait(); a.last == nil {
			t.Fatal("held by a coordinator that does not know the member's interval")
		}
	})
}

// Java repeats a refused join without a pause, so the answer must be the pause.
func TestARetriableRefusalIsHeld(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newTestCoordinator(nil)
		defer h.svc.Close()
		h.lead(1)
		codes := map[string]int16{}
		join := func(member string) {
			r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
			r.Version, r.Group, r.MemberID, r.InstanceID, r.RebalanceTimeoutMillis = 1, "g", member, kmsg.StringPtr("i"), 30_000
			r.SubscribedTopicNames, r.Topics = []string{"t"}, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
			h.svc.ConsumerGroupHeartbeat(Caller{Hold: (&line{}).hold, Paced: true}, r, func(r *kmsg.ConsumerGroupHeartbeatResponse) {
				codes[member] = r.ErrorCode
			})
			synctest.Wait()
		}
		join("crashed")
		join("restarted")
		h.clock.Advance(retryDelayMs - 1)
		synctest.Wait()
		if len(codes) != 1 || codes["crashed"] != 0 {
			t.Fatalf("answers before the delay is over: %v", codes)
		}
		h.clock.Advance(1)
		synctest.Wait()
		if codes["restarted"] != kerr.CoordinatorLoadInProgress.Code {
			t.Fatalf("answers after the delay: %v", codes)
		}
	})
}
