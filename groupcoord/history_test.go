//go:build unix

package groupcoord

import (
	"fmt"
	"maps"
	goruntime "runtime"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tests/rig/racetest"
	"github.com/gregorbroker/gregor/tests/rig/slow"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// lifetimes returns, by name, the requests of a client from its start to its end. Each call leaves something behind: a
// group with the given name, or a member that has left a group.
func (h *testCoordinator) lifetimes(t *testing.T) map[string]func(name string) {
	succeeds := func(code int16) {
		if code != 0 {
			t.Fatal(kerr.ErrorForCode(code))
		}
	}
	classic := func(group, _ string) {
		join := kmsg.NewPtrJoinGroupRequest()
		join.Version, join.Group, join.ProtocolType, join.SessionTimeoutMillis, join.RebalanceTimeoutMillis = 3, group, "x", 30_000, 30_000
		join.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range"}}
		joined := ask(func(r *kmsg.JoinGroupRequest, reply func(*kmsg.JoinGroupResponse)) {
			h.svc.JoinGroup(Caller{}, r, reply)
		}, join)
		succeeds(ask(h.svc.SyncGroup, &kmsg.SyncGroupRequest{Group: group, Generation: joined.Generation, MemberID: joined.MemberID}).ErrorCode)
		succeeds(ask(h.svc.Heartbeat, &kmsg.HeartbeatRequest{Group: group, Generation: joined.Generation, MemberID: joined.MemberID}).ErrorCode)
		ask(h.svc.DescribeGroups, &kmsg.DescribeGroupsRequest{Groups: []string{group}})
		succeeds(ask(h.svc.LeaveGroup, &kmsg.LeaveGroupRequest{Group: group, MemberID: joined.MemberID}).ErrorCode)
	}
	consumer := func(group, member string) {
		m, inGroup := &consumerClient{h: h, id: member}, func(r *kmsg.ConsumerGroupHeartbeatRequest) { r.Group = group }
		succeeds(m.heartbeat(inGroup))
		ask(h.svc.ConsumerGroupDescribe, &kmsg.ConsumerGroupDescribeRequest{Groups: []string{group}})
		m.epoch = -1
		succeeds(m.heartbeat(inGroup))
	}
	share := func(group, member string) {
		for _, epoch := range []int32{0, -1} {
			h.svc.ShareGroupHeartbeat(Caller{}, &kmsg.ShareGroupHeartbeatRequest{GroupID: group, MemberID: member, MemberEpoch: epoch, SubscribedTopicNames: []string{"u"}},
				func(r *kmsg.ShareGroupHeartbeatResponse) { succeeds(r.ErrorCode) })
			synctest.Wait()
		}
		ask(h.svc.DescribeShareGroupOffsets, &kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: group}}})
	}
	out := map[string]func(string){
		"offsets": func(name string) {
			succeeds(ask(h.svc.OffsetCommit, commitOf(name, "t", 8, 1, 2)).Topics[0].Partitions[0].ErrorCode)
			ask(h.svc.OffsetFetch, fetchOf(name, 8, ""))
		},
		"deleted group": func(name string) {
			ask(h.svc.OffsetCommit, commitOf(name, "t", 8, 1))
			succeeds(ask(h.svc.DeleteGroups, &kmsg.DeleteGroupsRequest{Groups: []string{name}}).Groups[0].ErrorCode)
		},
		"transaction": func(string) {
			succeeds(h.txnCommit(txnCommitOf("g", 3, 1, map[int32]int64{0: 1})))
			_ = h.endTransaction(1, true)
		},
		"topic created": func(name string) { h.svc.TopicsChanged([]string{name}, true); synctest.Wait() },
		"topic deleted": func(name string) {
			h.svc.TopicsDeleted([]DeletedTopic{{Name: name, ID: ids.TopicID{1}}})
			synctest.Wait()
		},
		"settings": func(string) { h.svc.SettingsChanged(); synctest.Wait() },
		"list of a type without groups": func(string) {
			ask(h.svc.ListGroups, &kmsg.ListGroupsRequest{Version: 5, TypesFilter: []string{"streams"}})
		},
	}
	for kind, f := range map[string]func(group, member string){"classic": classic, "consumer": consumer, "share": share} {
		out[kind+" group"] = func(name string) { f(name, "m") }
		out[kind+" member"] = func(name string) { f(kind, name) }
	}
	return out
}

// costsAfterHistory runs each kind of client n times. The median of the bytes that one allocates must be about the same at
// the end as at the start. The CPU time is only logged.
func costsAfterHistory(t *testing.T, n int) {
	h := newTestCoordinator(func(c *Config) { c.InitialRebalanceDelay = 0 })
	defer h.close()
	h.lead(1)
	clients, count := h.lifetimes(t), 0
	kinds := slices.Sorted(maps.Keys(clients))
	run := func(kind string) {
		count++
		clients[kind](fmt.Sprint("n", count))
	}
	measure := func(kind string) (bytes uint64, micros float64) {
		var samples []uint64
		var before, after goruntime.MemStats
		for range 11 {
			goruntime.ReadMemStats(&before)
			run(kind)
			goruntime.ReadMemStats(&after)
			samples = append(samples, after.TotalAlloc-before.TotalAlloc)
		}
		slices.Sort(samples)
		goruntime.GC()
		began := cpuSeconds()
		for range 20 {
			run(kind)
		}
		return samples[len(samples)/2], (cpuSeconds() - began) / 20 * 1e6
	}
	firstBytes, firstMicros := map[string]uint64{}, map[string]float64{}
	for _, kind := range kinds {
		firstBytes[kind], firstMicros[kind] = measure(kind)
	}
	for range n {
		for _, kind := range kinds {
			run(kind)
		}
	}
	for _, kind := range kinds {
		bytes, micros := measure(kind)
		t.Logf("%s: %d bytes and %.0f µs at first, %d bytes and %.0f µs after %d of each kind", kind, firstBytes[kind], firstMicros[kind], bytes, micros, n)
		if bytes > firstBytes[kind]*3/2+1000 {
			t.Errorf("%s: the cost has grown", kind)
		}
	}
}

func TestCostsDoNotGrowWithHistory(t *testing.T) {
	racetest.Skip(t, "it counts allocations")
	synctest.Test(t, func(t *testing.T) { costsAfterHistory(t, 300) })
}

func TestScaleCostsDoNotGrowWithHistory(t *testing.T) {
	slow.Scale(t)
	synctest.Test(t, func(t *testing.T) { costsAfterHistory(t, 20_000) })
}

func cpuSeconds() float64 {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u)
	return time.Duration(u.Utime.Nano() + u.Stime.Nano()).Seconds()
}
