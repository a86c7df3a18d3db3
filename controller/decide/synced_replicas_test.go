package decide

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// eachPowerCut runs f with eligible leader replicas and min.insync.replicas=2, after the brokers have failed in the given order.
func eachPowerCut(t *testing.T, order []ids.NodeID, f func(c crashedCluster)) {
	eachCluster(t, 3, nil, func(c crashedCluster) {
		if c.elr() {
			c.setMinISR("2")
			c.fence(order...)
			c.Now += day
			f(c)
		}
	})
}

// survives restarts a broker, which reports that it has all records of its previous process.
func (c crashedCluster) survives(id int32, end ids.Offset) (previous ids.UUID) {
	previous = c.Image.Cluster.Broker(ids.NodeID(id)).Incarnation
	c.Now -= 9000 // the session has expired long ago, so the registration need not wait for that
	c.restart(id)
	c.reportSurvived(id, end, previous)
	return previous
}

func (c crashedCluster) reportSurvived(id int32, end ids.Offset, incarnation ids.UUID) {
	e := extensions.LogEnd{Topic: c.Image.Topics.ByName("t").ID, LeaderEpoch: c.partition().LeaderEpoch,
		End: ids.OffsetAndEpoch{Offset: end}, Survived: incarnation}
	c.heartbeat(c.t, id, c.Image.Cluster.Broker(ids.NodeID(id)).Epoch, func(r *kmsg.BrokerHeartbeatRequest) {
		extensions.SetLogEnds(&r.UnknownTags, []extensions.LogEnd{e})
	})
}

func (c crashedCluster) wantCleanLeader(ms int64, want ids.NodeID) {
	c.t.Helper()
	c.leaderAfter(ms, want)
	if p := c.partition(); p.Recovering || !slices.Equal(p.ISR, []ids.NodeID{want}) {
		c.t.Fatalf("the election was not clean: %+v", *p)
	}
}

func TestSyncedReplicasLeadWithoutAnAbsentOne(t *testing.T) {
	for _, order := range [][]ids.NodeID{{2, 3, 4}, {2, 4, 3}, {4, 3, 2}} {
		eachPowerCut(t, order, func(c crashedCluster) {
			c.survives(2, 9)
			c.survives(3, 12) // a disk may ignore syncs, so the longer log wins
			c.wantCleanLeader(formerReplicaWaitMs, 3)
			if wasEligible := order[0] != 4; slices.Contains(c.partition().ELR, 4) != wasEligible {
				c.t.Errorf("order %v: the ELR is %v", order, c.partition().ELR)
			}
		})
	}
}

func TestSyncedReplicaWaitsBrieflyForTheOtherLogs(t *testing.T) {
	for _, returns := range []bool{false, true} {
		eachPowerCut(t, []ids.NodeID{2, 3, 4}, func(c crashedCluster) {
			c.survives(2, 9)
			c.survives(3, 9)
			if !returns {
				c.leaderAfter(formerReplicaWaitMs-1, ids.NoNode)
				c.wantCleanLeader(1, 2)
				return
			}
			c.survives(4, 10)
			c.wantCleanLeader(0, 4)
		})
	}
}

func TestCrashedReplicaWaitsUnlessItIsKnownToBeComplete(t *testing.T) {
	for name, start := range map[string]func(c crashedCluster){
		"it had left the ISR while records were committed": func(c crashedCluster) { c.survives(2, 9) },
		"its journal is damaged":                           func(c crashedCluster) { c.returns(3, 0, 9) },
		"its disk is from another process": func(c crashedCluster) {
			c.restart(3)
			c.reportSurvived(3, 9, ids.UUID{7})
		},
		"it has crashed again after a loss": func(c crashedCluster) {
			c.restart(3)
			c.Now += day
			c.survives(3, 9)
		},
		"it has found a loss": func(c crashedCluster) {
			previous := c.survives(3, 9)
			c.report(3, 0, 9, true)
			c.reportSurvived(3, 9, previous)
		},
		"a longer log has lost committed records": func(c crashedCluster) {
			c.restart(2)
			c.report(2, 0, 10, true)
			c.survives(3, 9)
		},
		"min.insync.replicas has changed": func(c crashedCluster) {
			c.survives(3, 9)
			c.apply(c.t, Decision{Records: []records.Versioned{{Record: &records.ClearELRRecord{TopicName: "t"}}}})
		},
	} {
		t.Run(name, func(t *testing.T) {
			eachPowerCut(t, []ids.NodeID{2, 3, 4}, func(c crashedCluster) {
				start(c)
				c.leaderAfter(day, ids.NoNode)
			})
		})
	}
}

// The leader has gone on with the third replica after the crash.
func TestSyncedReplicaIsForgottenWhenRecordsCanBeCommitted(t *testing.T) {
	eachPowerCut(t, []ids.NodeID{4, 3}, func(c crashedCluster) {
		previous := c.survives(3, 9)
		r := &records.PartitionChangeRecord{TopicID: c.Image.Topics.ByName("t").ID, Leader: noLeaderChange,
			LeaderRecoveryState: noRecoveryChange, ISR: []ids.NodeID{2, 4}}
		c.apply(c.t, Decision{Records: []records.Versioned{{Record: r}}})
		c.restart(4)
		c.fence(2)
		c.reportSurvived(3, 9, previous)
		c.leaderAfter(day, ids.NoNode)
	})
}

func TestSyncedReplicaIsForgottenWhenItsLeaderCanCommitAlone(t *testing.T) {
	eachPowerCut(t, []ids.NodeID{4, 3}, func(c crashedCluster) {
		previous := c.survives(3, 9)
		c.setMinISR("1")
		c.fence(2)
		c.reportSurvived(3, 9, previous)
		c.leaderAfter(day, ids.NoNode)
	})
}
