package system

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// shortSessions are the settings with which a silent broker is fenced soon.
var shortSessions = map[string]string{"broker.session.timeout.ms": "2000", "broker.heartbeat.interval.ms": "100", "replica.fetch.wait.max.ms": "60000",
	"replica.socket.timeout.ms": "120000", "replica.lag.time.max.ms": "600000", "offsets.topic.replication.factor": "2", "offsets.topic.num.partitions": "1"}

// answersAsLeader returns a broker's errors for the requests that only the leader of partition 0 of a topic answers.
func answersAsLeader(w *rig.Ward, broker int32, topic string) map[string]error {
	w.Helper()
	fetch, part := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	fetch.Version, fetch.MaxBytes, part.PartitionMaxBytes = 11, 1000, 1000
	fetch.Topics = []kmsg.FetchRequestTopic{{Topic: topic, Partitions: []kmsg.FetchRequestTopicPartition{part}}}
	epoch := kmsg.NewPtrOffsetForLeaderEpochRequest()
	epoch.Version, epoch.Topics = 3, []kmsg.OffsetForLeaderEpochRequestTopic{{Topic: topic, Partitions: []kmsg.OffsetForLeaderEpochRequestTopicPartition{{CurrentLeaderEpoch: -1}}}}
	_, listed := w.Latest(broker, topic, 0)
	return map[string]error{
		"ListOffsets":          listed,
		"Produce":              kerr.ErrorForCode(w.Ask(broker, w.ProduceRequest(topic, 0, 1, 10)).(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode),
		"Fetch":                kerr.ErrorForCode(w.Ask(broker, fetch).(*kmsg.FetchResponse).Topics[0].Partitions[0].ErrorCode),
		"OffsetForLeaderEpoch": kerr.ErrorForCode(w.Ask(broker, epoch).(*kmsg.OffsetForLeaderEpochResponse).Topics[0].Partitions[0].ErrorCode),
	}
}

// awaitLeads waits until a broker answers all requests as the leader of partition 0 of a topic.
func awaitLeads(w *rig.Ward, broker int32, topic string) {
	w.Helper()
	rig.Until(w.T, "the leader of "+topic, func() bool {
		for _, err := range answersAsLeader(w, broker, topic) {
			if err != nil {
				return false
			}
		}
		return true
	})
}

func fetchOffsets(w *rig.Ward, broker int32) error {
	w.Helper()
	req := kmsg.NewPtrOffsetFetchRequest()
	req.Version, req.Group = 5, "g"
	return kerr.ErrorForCode(w.Ask(broker, req).(*kmsg.OffsetFetchResponse).ErrorCode)
}

// coordinatorOf waits until a broker coordinates the group "g", and returns it.
func coordinatorOf(w *rig.Ward) (id int32) {
	w.Helper()
	req := kmsg.NewPtrFindCoordinatorRequest()
	req.Version, req.CoordinatorKey = 2, "g"
	rig.Until(w.T, "a coordinator", func() bool {
		resp := w.Ask(1, req).(*kmsg.FindCoordinatorResponse)
		id = resp.NodeID
		return resp.ErrorCode == 0 && fetchOffsets(w, id) == nil
	})
	return id
}

// leadsBoth reports whether a broker leads the topic "sole", and the topic "t" with both replicas in sync.
func leadsBoth(w *rig.Ward, broker int32) bool {
	p := w.State(broker, "t", 0)
	return p.Leader == broker && slices.Equal(p.ISR, []int32{1, 2}) && w.State(broker, "sole", 0).Leader == broker
}

// awaitPreferredLeaders elects the preferred leaders until a condition holds. With shortSessions, a busy machine can get
// a broker fenced before the test has begun.
func awaitPreferredLeaders(w *rig.Ward, broker int32, yes func() bool) {
	w.Helper()
	rig.Until(w.T, "the preferred leaders", func() bool {
		if yes() {
			return true
		}
		w.Ask(broker, &kmsg.ElectLeadersRequest{Version: 2, TimeoutMillis: 30_000})
		return false
	})
}

func pause(t *testing.T, all ...*node.Server) {
	t.Helper()
	for _, s := range all {
		if err := s.Pause(); err != nil {
			t.Skip("processes cannot be paused here: ", err)
		}
	}
}

func resume(t *testing.T, all ...*node.Server) {
	t.Helper()
	for _, s := range all {
		if err := s.Resume(); err != nil {
			t.Fatal(err)
		}
	}
}

// A leader is replaced while its process is paused. It continues when nobody can tell it so, and finds the last fetches
// of its follower in its sockets. It must answer neither as the leader nor as the coordinator.
func TestReplacedLeaderDoesNotAnswer(t *testing.T) {
	t.Parallel()
	w := rig.NewWard(t, shortSessions, nil, nil)
	old := w.State(coordinatorOf(w), "__consumer_offsets", 0).Replicas[0]
	other := 3 - old
	w.Create("t", 1, "1", old, other)
	w.Create("sole", 1, "1", old)
	w.Put(old, "t", 0, 10)
	awaitPreferredLeaders(w, old, func() bool { return leadsBoth(w, old) && fetchOffsets(w, old) == nil })
	pause(t, w.Brokers[old])
	rig.Until(t, "a new leader", func() bool { return w.State(other, "t", 0).Leader == other })
	w.Put(other, "t", 0, 10)
	pause(t, w.Controller)
	resume(t, w.Brokers[old])
	for request, err := range answersAsLeader(w, old, "t") {
		// If the broker has found the new metadata in its socket, it serves consumers as a follower.
		if !errors.Is(err, kerr.NotLeaderForPartition) && (request != "Fetch" || w.State(old, "t", 0).Leader == old) {
			t.Errorf("%s: %v", request, err)
		}
	}
	if err := fetchOffsets(w, old); !errors.Is(err, kerr.NotCoordinator) {
		t.Errorf("OffsetFetch: %v", err)
	}
	resume(t, w.Controller)
	w.AwaitISR(other, "t", 0, 1, 2)
	awaitLeads(w, old, "sole")
}

// Without controllers, partitions go on: those with one replica, and idle ones whose follower would wait for a minute.
// When the follower is silent too, the leader refuses clients until it hears the controller again.
func TestLeaderWithoutControllers(t *testing.T) {
	t.Parallel()
	w := rig.NewWard(t, shortSessions, nil, nil)
	w.Create("t", 1, "1", 1, 2)
	w.Create("sole", 1, "1", 1)
	w.Put(1, "t", 0, 10)
	failures := func() int { return strings.Count(w.Brokers[1].Output(), "heartbeat to the controller failed") }
	awaitPreferredLeaders(w, 1, func() bool {
		if !leadsBoth(w, 1) {
			return false
		}
		before := failures()
		pause(t, w.Controller)
		rig.Until(t, "two failed heartbeats", func() bool { return failures() >= before+2 })
		if leadsBoth(w, 1) {
			return true
		}
		resume(t, w.Controller) // it had fenced a broker just before the pause
		return false
	})
	awaitLeads(w, 1, "t")
	pause(t, w.Brokers[2])
	rig.Until(t, "a refusal", func() bool {
		_, err := w.Latest(1, "t", 0)
		return errors.Is(err, kerr.NotLeaderForPartition)
	})
	for request, err := range answersAsLeader(w, 1, "t") {
		if !errors.Is(err, kerr.NotLeaderForPartition) {
			t.Errorf("%s: %v", request, err)
		}
	}
	awaitLeads(w, 1, "sole")
	resume(t, w.Controller)
	awaitLeads(w, 1, "t")
}
