package replication

import (
	"slices"
	"testing"

	"github.com/gregorbroker/gregor/controller/decide"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// mustNotReach is the opposite of await: it continues the run for the given time, in ms, and fails if the
// state is reached.
func (s *simulation) mustNotReach(state string, ms int64, reached func() bool) {
	if s.play(s.now+ms, reached) {
		fail("reached: %s", state)
	}
}

// firstPartition returns the newest metadata of topic0-0.
func (s *simulation) firstPartition() *image.Partition {
	return s.controller.latest().Topics.Partition(ids.TopicPartition{Topic: "topic0"})
}

func (s *simulation) inSync(n *node) bool { return slices.Contains(s.firstPartition().ISR, n.id) }

// shrinkToLeader removes the followers from the ISR, so that only the leader remains. One follower is
// dead. The other follower is paused for the given time and stays eligible as leader.
func (s *simulation) shrinkToLeader(ms int64) (leader, dead, eligible *node) {
	s.await("full isr", s.allInSync)
	leader, followers := s.roles()
	dead, eligible = followers[0], followers[1]
	dead.kill(nil)
	s.await("two in the isr", func() bool { return !s.inSync(dead) })
	eligible.pause(ms)
	s.await("one in the isr", func() bool { return !s.inSync(eligible) })
	if p := s.firstPartition(); p.Leader != leader.id || !slices.Equal(p.ELR, []ids.NodeID{eligible.id}) {
		fail("expected leader %d and elr %d: %+v", leader.id, eligible.id, *p)
	}
	return leader, dead, eligible
}

// TestCase1LastReplicaLosesPower: the last member of the ISR loses power and returns first. Neither
// this replica nor the replica that left the ISR first may become the leader. The eligible replica
// must become the leader (KIP-966).
func TestCase1LastReplicaLosesPower(t *testing.T) {
	runCase(t, func(s *simulation) {
		leader, dead, eligible := s.shrinkToLeader(20_000)
		leader.losePower()
		leader.boot()
		dead.boot()
		s.await("no leader", func() bool { return !s.firstPartition().HasLeader() })
		s.mustNotReach("a leader without the eligible replica", 5000, func() bool { return s.firstPartition().HasLeader() && !eligible.running() })
		s.await("a leader", func() bool { return s.firstPartition().HasLeader() })
		if p := s.firstPartition(); p.Leader != eligible.id || p.Recovering {
			fail("expected a clean election of %d: %+v", eligible.id, *p)
		}
	})
}

// TestCase2LeaderReturnsWithAnEmptyDisk: the old leader must not lead again, because the followers
// would then delete their records (KAFKA-15495).
func TestCase2LeaderReturnsWithAnEmptyDisk(t *testing.T) {
	runCase(t, func(s *simulation) {
		leader, _, eligible := s.shrinkToLeader(15_000)
		leader.kill(nil)
		leader.dir[1]++
		leader.format()
		leader.boot()
		s.await("no leader", func() bool { return !s.firstPartition().HasLeader() })
		s.await("a leader", func() bool { return s.firstPartition().HasLeader() })
		if p := s.firstPartition(); p.Leader != eligible.id || p.Recovering {
			fail("expected a clean election of %d: %+v", eligible.id, *p)
		}
	})
}

// TestCase3FollowerLosesPowerThenTheLeaderDies: the follower lacks acknowledged records, so it must not
// lead before it has fetched them again.
func TestCase3FollowerLosesPowerThenTheLeaderDies(t *testing.T) {
	runCase(t, func(s *simulation) {
		s.await("full isr", s.allInSync)
		leader, followers := s.roles()
		followers[0].losePower()
		followers[0].boot()
		s.await("registered", func() bool { return followers[0].registered })
		leader.kill(nil)
		s.wait(3000)
	})
}

// TestCase4AllReplicasLosePower: the topic flushes records before it acknowledges them. All brokers
// lose power one after another, and return in a different order. No acknowledged record may be lost,
// and the partition must get a leader when the last leader is back (KIP-966).
func TestCase4AllReplicasLosePower(t *testing.T) {
	runCase(t, func(s *simulation) {
		s.flushEveryRecord()
		s.await("full isr", s.allInSync)

		for _, n := range s.nodes {
			n.losePower()
			s.wait(s.between(0, 500))
		}
		s.await("no leader", func() bool { return !s.firstPartition().HasLeader() })
		last := s.firstPartition().LastKnownELR[0]
		for _, n := range s.nodes {
			if n.id != last {
				n.boot()
			}
		}
		s.mustNotReach("a leader that may lack records", 3000, func() bool {
			p := s.firstPartition()
			return p.HasLeader() && p.Leader != last // a stalled heartbeat of its former process may unfence the last leader
		})
		s.node(last).boot()
		s.await("a leader", func() bool { return s.firstPartition().HasLeader() })
	})
}

// TestPowerCutsOfAllBrokersWithFlushes: with the default settings all brokers lose power at once, while syncs are under way.
// The invariant is in flushed.go.
func TestPowerCutsOfAllBrokersWithFlushes(t *testing.T) {
	t.Parallel()
	for seed := range uint64(8) {
		_, err := Run(Config{Seed: 3000 + seed, Flushed: true, Transactions: seed%2 == 0, Script: func(s *simulation) {
			for range 3 {
				acked := s.checker.ackedBatches
				s.await("acknowledgements", func() bool { return s.allInSync() && s.checker.ackedBatches > acked+10 })
				s.cutAllPower()
			}
		}})
		if err != nil {
			t.Error(err)
		}
	}
}

// flushEveryRecord configures topic0 so that each append is flushed before it is acknowledged.
func (s *simulation) flushEveryRecord() {
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	r, c := kmsg.NewIncrementalAlterConfigsRequestResource(), kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
	r.ResourceType, r.ResourceName = kmsg.ConfigResourceTypeTopic, "topic0"
	c.Name, c.Value = "flush.messages", kmsg.StringPtr("1")
	r.Configs = append(r.Configs, c)
	req.Resources = append(req.Resources, r)
	s.controller.do(func(e *decide.Env) (decide.Decision, error) { return decide.IncrementalAlterConfigs(e, req) }, func(resp kmsg.Response, err error) {
		if err != nil || resp.(*kmsg.IncrementalAlterConfigsResponse).Resources[0].ErrorCode != 0 {
			fail("alter configs: %+v %v", resp, err)
		}
	})
	s.await("all records are flushed", func() bool { // records from before this setting are flushed with the next append
		for _, n := range s.nodes {
			for _, tp := range s.plan.partitions() {
				if log, _, open := n.logs.Partition(tp); open && log.RecoveryPoint() < max(1, log.EndOffset()) {
					return false
				}
			}
		}
		return true
	})
}

// After the power cuts of these seeds, gregor check must accept the epochs and transactions of deleted records, a torn
// transaction index, and a stray of an earlier topic.
func TestCheckAcceptsWhatPowerCutsLeave(t *testing.T) {
	t.Parallel()
	for _, seed := range []uint64{2027, 2256, 2487, 4179, 5393, 7049, 10428, 12365, 14067, 14127, 24324} {
		if _, err := Run(Config{Seed: seed, Flushed: true}); err != nil {
			t.Error(err)
		}
	}
}

// In this seed, eligible leader replicas are enabled while a partition has no leader. Without its last leader, the recovery
// would elect a log whose last epoch was never committed.
func TestLastLeaderOutlastsTheUpgradeToEligibleReplicas(t *testing.T) {
	t.Parallel()
	if _, err := Run(Config{Seed: 5139, Flushed: true}); err != nil {
		t.Error(err)
	}
}
