package decide

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/ids"
)

type position = ids.OffsetAndEpoch

// lead begins the next leader epoch.
func (c crashedCluster) lead(id ids.NodeID) {
	r := &records.PartitionChangeRecord{TopicID: c.Image.Topics.ByName("t").ID, Leader: id, LeaderRecoveryState: noRecoveryChange}
	c.apply(c.t, Decision{Records: []records.Versioned{{Record: r, Version: c.mv().PartitionVersion()}}})
}

// eachFigure8 runs f after this history. Broker 2 appends up to offset 9 in epoch 0. Broker 4 leads epoch 1 and fails. Broker 2
// leads epoch 2, and commits its records together with broker 3. Then both crash.
func eachFigure8(t *testing.T, f func(c crashedCluster)) {
	for _, minISR := range []string{"1", "2"} {
		t.Run("min.insync.replicas="+minISR, func(t *testing.T) {
			eachCluster(t, 3, nil, func(c crashedCluster) {
				c.setMinISR(minISR)
				c.lead(4)
				c.fence(4, 3, 2)
				f(c)
			})
		})
	}
}

// formerLeaderReturns reports the log of broker 4, which ends at 20 in epoch 1.
func (c crashedCluster) formerLeaderReturns(recent ...position) {
	c.restart(4)
	c.report(4, 1, 20, false, recent...)
}

func TestUncommittedTailOfAFormerLeaderLoses(t *testing.T) {
	newDir := ids.DirectoryID{2, 222}
	for name, x := range map[string]struct {
		lastLeaderReturns func(crashedCluster)
		want              ids.NodeID
	}{
		"intact":          {func(c crashedCluster) { c.returns(2, 0, 9) }, 2},
		"after power cut": {func(c crashedCluster) { c.returns(2, 0, 3) }, 3},
		"incomplete": {func(c crashedCluster) {
			c.restart(2)
			c.report(2, 0, 3, true)
		}, 3},
		"with a new disk": {func(c crashedCluster) {
			c.register(2, func(r *kmsg.BrokerRegistrationRequest) { r.LogDirs[0] = newDir })
			c.reportDirectory(c.t, 2, newDir)
			c.report(2, ids.NoEpoch, 0, false)
		}, 3},
	} {
		t.Run("the last leader returns "+name, func(t *testing.T) {
			eachFigure8(t, func(c crashedCluster) {
				c.formerLeaderReturns(position{Offset: 4, Epoch: 0}, position{Offset: 5, Epoch: 1})
				c.returns(3, 0, 9)
				x.lastLeaderReturns(c)
				c.leaderAfter(0, x.want)
			})
		})
	}
}

// Brokers 2 and 3 end at 9 in epoch 0. A longer log wins only if it contains theirs.
func TestLogThatContinuesTheOthersWins(t *testing.T) {
	for start, want := range map[ids.Offset]ids.NodeID{8: 2, 9: 4} {
		eachFigure8(t, func(c crashedCluster) {
			c.returns(2, 0, 9)
			c.returns(3, 0, 9)
			c.formerLeaderReturns(position{Offset: start - 1, Epoch: 0}, position{Offset: start, Epoch: 1})
			c.leaderAfter(0, want)
		})
	}
}

func TestLogThatSkipsAnEpochDiverges(t *testing.T) {
	end := position{Offset: 9, Epoch: 2}
	for before, want := range map[ids.LeaderEpoch]bool{1: true, 2: false} {
		recent := []position{{Offset: 11, Epoch: before}, {Offset: 12, Epoch: 3}}
		if got := divergesBefore(recent, end); got != want {
			t.Errorf("%v diverges from %v: %v", recent, end, got)
		}
	}
}

// The new controller knows only the last leader.
func TestLastLeaderOverrulesAfterAControllerFailover(t *testing.T) {
	eachFigure8(t, func(c crashedCluster) {
		c.restart(2)
		c.restart(3)
		c.Sessions = NewSessions(c.Image, 9000, c.Now)
		c.report(2, 0, 9, false)
		c.report(3, 0, 9, false)
		c.formerLeaderReturns(position{Offset: 5, Epoch: 1})
		c.leaderAfter(0, 2)
	})
}

func TestRequestedElectionComparesLogsToo(t *testing.T) {
	eachFigure8(t, func(c crashedCluster) {
		c.returns(3, 0, 9)
		c.formerLeaderReturns(position{Offset: 5, Epoch: 1})
		c.leaderAfter(0, ids.NoNode)
		d, _ := ElectLeaders(c.Env, &kmsg.ElectLeadersRequest{ElectionType: 1})
		c.apply(c.t, d)
		c.leaderAfter(0, 3)
	})
}

// A power cut undoes the truncation of the last leader, as with Apache Kafka's files or a disk that ignores fsync. Its
// log ends at 60 in epoch 0 again, but the others have records of the epochs 1 and 2 from offset 10 on.
func TestReturnedTailOfTheLastLeaderLoses(t *testing.T) {
	for name, x := range map[string]struct {
		minISR    string
		lastEpoch ids.LeaderEpoch
	}{
		"the others have records of its epoch": {"1", 2},
		"nothing was committed without them":   {"2", 1},
	} {
		t.Run(name, func(t *testing.T) {
			eachCluster(t, 3, nil, func(c crashedCluster) {
				c.setMinISR(x.minISR)
				c.lead(3)
				c.lead(2)
				c.fence(4, 3, 2)
				c.returns(2, 0, 60)
				for id := range int32(2) {
					c.restart(3 + id)
					c.report(3+id, x.lastEpoch, 30, false, position{Offset: 9, Epoch: 0}, position{Offset: 10, Epoch: 1})
				}
				c.leaderAfter(0, 3)
			})
		})
	}
}

func TestHistoryOfCompleteISRsIsDropped(t *testing.T) {
	eachCluster(t, 2, nil, func(c crashedCluster) {
		c.fence(3)
		if len(c.Sessions.isrs) != 1 {
			t.Fatalf("history: %v", c.Sessions.isrs)
		}
		r := &records.PartitionChangeRecord{TopicID: c.Image.Topics.ByName("t").ID, ISR: []ids.NodeID{2, 3},
			Leader: noLeaderChange, LeaderRecoveryState: noRecoveryChange}
		c.apply(t, Decision{Records: []records.Versioned{{Record: r}}})
		if len(c.Sessions.isrs) != 0 {
			t.Errorf("after the replica's return: %v", c.Sessions.isrs)
		}
		c.fence(3)
		c.apply(t, Decision{Records: []records.Versioned{{Record: &records.RemoveTopicRecord{TopicID: r.TopicID}}}})
		if len(c.Sessions.isrs) != 0 {
			t.Errorf("after the topic's deletion: %v", c.Sessions.isrs)
		}
	})
}
