package replication

import (
	"testing"

	"github.com/gregorbroker/gregor/controller/decide"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tests/rig/testseed"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// runCase runs a script instead of random faults, in several clusters.
func runCase(t *testing.T, script func(*simulation)) {
	t.Helper()
	for seed := range testseed.Count[uint64](8) {
		if _, err := Run(Config{Seed: 1000 + seed, Script: func(s *simulation) { s.wait(2000); script(s) }}); err != nil {
			t.Error(err)
		}
	}
}

func (s *simulation) wait(ms int64) { s.play(s.now+ms, nil) }

// roles waits until the first partition has a leader. It returns the leader and the followers.
func (s *simulation) roles() (leader *node, followers []*node) {
	for {
		p := s.controller.latest().Topics.Partition(ids.TopicPartition{Topic: "topic0"})
		if p.HasLeader() {
			for _, id := range p.Replicas {
				if id != p.Leader {
					followers = append(followers, s.node(id))
				}
			}
			return s.node(p.Leader), followers
		}
		s.wait(10)
	}
}

// restart kills a process and starts it again at once.
func (s *simulation) restart(n *node) {
	s.kill(n)
	n.boot()
}

// TestCase5LeaderDiesAfterAFollowerRestarted: a restarted follower must not truncate to an old high watermark (KIP-101).
func TestCase5LeaderDiesAfterAFollowerRestarted(t *testing.T) {
	runCase(t, func(s *simulation) {
		leader, followers := s.roles()
		s.restart(followers[0])
		s.wait(100)
		s.kill(leader)
		s.wait(3000)
	})
}

// TestCase6ReplicasRestartInAnotherOrder: the logs must not diverge (KIP-101).
func TestCase6ReplicasRestartInAnotherOrder(t *testing.T) {
	runCase(t, func(s *simulation) {
		leader, followers := s.roles()
		for _, n := range append(followers, leader) {
			s.kill(n)
		}
		for _, n := range append([]*node{leader}, followers...) {
			n.boot()
			s.wait(300)
		}
		s.wait(3000)
	})
}

// TestCase7LeadersChangeFast: the logs must stay equal although some epochs have few or no records
// (KIP-279).
func TestCase7LeadersChangeFast(t *testing.T) {
	runCase(t, func(s *simulation) {
		for range 6 {
			leader, _ := s.roles()
			s.restart(leader)
			s.wait(150)
		}
		s.wait(3000)
	})
}

// TestCase7LeadershipReturns: replica A leads, then the preferred replica B, then A again. During
// these changes, neither replica can fetch from the other. Afterwards B must remove the records that
// it wrote as the leader, and compare the rest of its log with the log of A again (KIP-279).
func TestCase7LeadershipReturns(t *testing.T) {
	runCase(t, func(s *simulation) {
		preferred, _ := s.roles()
		s.restart(preferred)
		s.wait(400) // then `preferred` is in the ISR, but does not lead again yet
		var links [][2]ids.NodeID
		for _, a := range s.ids() {
			for _, b := range s.ids() {
				links = append(links, [2]ids.NodeID{a, b})
			}
		}
		s.blockFor(links, 1500)
		s.wait(500)
		s.controller.do(func(e *decide.Env) (decide.Decision, error) {
			return decide.ElectLeaders(e, kmsg.NewPtrElectLeadersRequest())
		}, func(kmsg.Response, error) {})
		s.wait(500)
		s.kill(preferred)
		s.wait(8000)
	})
}

// TestCase41APausedLeader: a leader continues after its session has ended. It must not acknowledge
// records that are truncated later.
func TestCase41APausedLeader(t *testing.T) {
	runCase(t, func(s *simulation) {
		leader, _ := s.roles()
		s.pause(leader, 2*sessionTimeout)
		s.wait(4 * sessionTimeout)
	})
}
