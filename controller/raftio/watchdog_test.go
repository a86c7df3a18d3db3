package raftio

import (
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/ids"
)

func TestLeaderWhoseLoopHangsStepsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &wires{dial: map[string]conn.DialFunc{}}
		ms, static := newMembers(t, false)
		var hung atomic.Pointer[testMember]
		repaired := make(chan struct{})
		for _, m := range ms {
			m.onReply = func(r kmsg.Response) { // the loop sends this reply between its write and its flush
				if _, fetched := r.(*kmsg.FetchResponse); fetched && hung.Load() == m {
					<-repaired
				}
			}
			m.start(t, w, static)
		}
		old := leaderOf(t, ms)
		appendTo(t, old, ms, 1)
		hung.Store(old)
		next := leaderOf(t, slices.DeleteFunc(slices.Clone(ms), func(m *testMember) bool { return m == old }))
		old.rec.wait(t, "the end of its leadership", func() bool { return old.rec.leader.Leader == ids.NoNode })
		req := &kmsg.DescribeQuorumRequest{Topics: []kmsg.DescribeQuorumRequestTopic{{Topic: ids.MetadataTopic, Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}}}}}
		if p := ask(t, old, req).(*kmsg.DescribeQuorumResponse).Topics[0].Partitions[0]; p.ErrorCode == 0 || old.node.Metrics().Leads {
			t.Errorf("it still answers as the leader: %+v", p)
		}
		close(repaired)
		appendTo(t, next, ms, 1)
		for _, m := range ms {
			m.kill(w)
		}
	})
}
