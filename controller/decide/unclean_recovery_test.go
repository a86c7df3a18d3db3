package decide

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// crashedCluster has the topic "t" on the brokers 2, 3 and 4, or on the first two. Broker 2 is its last leader.
type crashedCluster struct {
	*Env
	t *testing.T
	// kafka has the brokers that run Apache Kafka.
	kafka map[int32]bool
}

// eachCluster runs f with and without eligible leader replicas, before any broker has failed.
func eachCluster(t *testing.T, replicas int, kafka []int32, f func(c crashedCluster)) {
	for _, elr := range []bool{true, false} {
		t.Run(fmt.Sprint("elr=", elr), func(t *testing.T) {
			c, brokers := crashedCluster{kafkaLike(t), t, map[int32]bool{}}, []int32{2, 3, 4}[:replicas]
			c.Config, _ = configs.Resolve(map[string]string{"node.id": "1", "process.roles": "broker,controller", "log.dirs": "/d", "controller.listener.names": "CONTROLLER"})
			c.setELR(t, elr)
			for _, id := range kafka {
				c.kafka[id] = true
			}
			for _, id := range brokers {
				c.restart(id)
			}
			c.createOn(t, brokers...)
			f(c)
		})
	}
}

// eachCrash runs f with and without eligible leader replicas. If `outlived` is set, broker 2 sends a
// heartbeat after the others were fenced.
func eachCrash(t *testing.T, replicas int, outlived bool, f func(c crashedCluster)) {
	eachCluster(t, replicas, nil, func(c crashedCluster) {
		c.fence([]ids.NodeID{3, 4}[:replicas-1]...)
		if outlived {
			c.heartbeat(c.t, 2, c.Image.Cluster.Broker(2).Epoch, nil)
		}
		c.fence(2)
		f(c)
	})
}

func (c crashedCluster) fence(brokers ...ids.NodeID) {
	for _, id := range brokers {
		c.apply(c.t, Fence(c.Env, id))
	}
}

func (c crashedCluster) setMinISR(n string) {
	r := &records.ConfigRecord{ResourceType: int8(image.TopicResource), ResourceName: "t", Name: minISRKey, Value: &n}
	c.apply(c.t, Decision{Records: []records.Versioned{{Record: r}}})
}

// restart registers and unfences a broker after a crash.
func (c crashedCluster) restart(id int32) {
	c.register(id, func(*kmsg.BrokerRegistrationRequest) {})
	c.heartbeat(c.t, id, c.Image.Cluster.Broker(ids.NodeID(id)).Epoch, nil)
}

// report sends a heartbeat with the end of a broker's log.
func (c crashedCluster) report(id int32, epoch ids.LeaderEpoch, end ids.Offset, incomplete bool, recent ...ids.OffsetAndEpoch) {
	e := extensions.LogEnd{Topic: c.Image.Topics.ByName("t").ID, LeaderEpoch: c.partition().LeaderEpoch, End: ids.OffsetAndEpoch{Offset: end, Epoch: epoch}, Incomplete: incomplete}
	e.RecentEpochs = recent
	c.heartbeat(c.t, id, c.Image.Cluster.Broker(ids.NodeID(id)).Epoch, func(r *kmsg.BrokerHeartbeatRequest) {
		extensions.SetLogEnds(&r.UnknownTags, []extensions.LogEnd{e})
	})
}

func (c crashedCluster) returns(id int32, epoch ids.LeaderEpoch, end ids.Offset) {
	c.restart(id)
	c.report(id, epoch, end, false)
}

func (c crashedCluster) register(id int32, change func(*kmsg.BrokerRegistrationRequest)) {
	c.Now += 9000
	req := registrationOf(id, 0)
	req.IncarnationID[14], req.IncarnationID[15] = byte(id), byte(c.NextOffset)
	if !c.kafka[id] {
		copy(req.IncarnationID[:], extensions.GregorPrefix)
	}
	change(req)
	d, err := RegisterBroker(c.Env, req)
	if err != nil {
		c.t.Fatal(err)
	}
	c.apply(c.t, d)
}

// leaderAfter lets time pass, runs the periodic election, and checks the leader.
func (c crashedCluster) leaderAfter(ms int64, want ids.NodeID) {
	c.t.Helper()
	c.Now += ms
	d, _ := ElectLeaderless(c.Env)
	if c.apply(c.t, d); c.partition().Leader != want {
		c.t.Fatalf("want leader %d: %+v", want, *c.partition())
	}
}

const day = 24 * 3600 * 1000

func TestRecoveryElectsTheLongestLog(t *testing.T) {
	type end = ids.OffsetAndEpoch
	for name, x := range map[string]struct {
		ends [3]end
		want ids.NodeID
	}{
		"equal logs":           {[3]end{{Epoch: 1, Offset: 9}, {Epoch: 1, Offset: 9}, {Epoch: 1, Offset: 9}}, 2},
		"a lost tail":          {[3]end{{Epoch: 1, Offset: 5}, {Epoch: 1, Offset: 8}, {Epoch: 1, Offset: 9}}, 4},
		"a later epoch":        {[3]end{{Epoch: -1}, {Epoch: 1, Offset: 6}, {Epoch: 0, Offset: 9}}, 3},
		"all records expired":  {[3]end{{Epoch: 1, Offset: 5}, {Epoch: -1, Offset: 9}, {Epoch: 1, Offset: 5}}, 3},
		"no record is written": {[3]end{{Epoch: -1}, {Epoch: -1}, {Epoch: -1}}, 2},
	} {
		t.Run(name, func(t *testing.T) {
			eachCrash(t, 3, false, func(c crashedCluster) {
				for i, e := range x.ends {
					c.leaderAfter(0, ids.NoNode)
					c.returns(int32(2+i), e.Epoch, e.Offset)
				}
				c.leaderAfter(0, x.want)
			})
		})
	}
}

func TestRecoveryWaitsALimitedTimeIfTheLastLeaderShowsNoLoss(t *testing.T) {
	for outlived, wait := range map[bool]int64{false: 300_000, true: formerReplicaWaitMs} {
		eachCrash(t, 2, outlived, func(c crashedCluster) {
			c.returns(2, 0, 9)
			c.leaderAfter(wait-1, ids.NoNode)
			c.leaderAfter(1, 2)
		})
	}
}

// The brokers run, but cannot open their logs.
func TestRecoveryWithoutReports(t *testing.T) {
	eachCrash(t, 2, true, func(c crashedCluster) {
		c.restart(3)
		c.restart(2)
		c.leaderAfter(299_999, ids.NoNode)
		c.leaderAfter(1, 2)
	})
}

// Brokers of Apache Kafka report no log ends, so the recovery never waits for those.
func TestRecoveryBesideApacheKafka(t *testing.T) {
	for name, x := range map[string]struct {
		kafka int32
		steps func(c crashedCluster)
	}{
		"it was the last leader": {2, func(c crashedCluster) {
			c.returns(3, 0, 9)
			c.leaderAfter(day, ids.NoNode)
			c.restart(2)
			c.leaderAfter(0, 2)
		}},
		"it runs": {3, func(c crashedCluster) {
			c.restart(3)
			c.returns(2, 0, 5)
			c.leaderAfter(0, ids.NoNode)
			c.returns(4, 0, 9)
			c.leaderAfter(0, 4)
		}},
		"it is down": {3, func(c crashedCluster) {
			c.returns(4, 0, 9)
			c.returns(2, 0, 9)
			c.leaderAfter(0, 2)
		}},
		"it alone may be complete": {3, func(c crashedCluster) {
			c.returns(4, 0, 7)
			c.restart(2)
			c.report(2, 0, 8, true)
			c.leaderAfter(day, ids.NoNode)
			c.restart(3)
			c.leaderAfter(0, 3)
		}},
		"it was out of sync": {4, func(c crashedCluster) {
			c.restart(4)
			c.restart(2)
			c.report(2, 0, 8, true)
			c.returns(3, 0, 9)
			c.leaderAfter(0, 3)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			eachCluster(t, 3, []int32{x.kafka}, func(c crashedCluster) {
				c.setMinISR("2")
				c.fence(4, 3, 2)
				if c.elr() { // otherwise an absent member of the ELR would be awaited, because it may have stopped cleanly
					c.register(3, func(*kmsg.BrokerRegistrationRequest) {})
				}
				x.steps(c)
			})
		})
	}
}

// The last leader has a new disk, and nothing is known of the other log. Apache Kafka would elect the empty one.
func TestAnUnknownLogWinsOverAnEmptyOne(t *testing.T) {
	newDir := ids.DirectoryID{2, 222}
	eachCluster(t, 2, []int32{2, 3}, func(c crashedCluster) {
		c.fence(3)
		c.Sessions = NewSessions(c.Image, 9000, c.Now)
		c.fence(2)
		c.restart(3)
		c.register(2, func(r *kmsg.BrokerRegistrationRequest) { r.LogDirs[0] = newDir })
		c.heartbeat(c.t, 2, c.Image.Cluster.Broker(2).Epoch, nil)
		c.reportDirectory(c.t, 2, newDir)
		c.leaderAfter(0, 3)
	})
	eachCluster(t, 2, []int32{3}, func(c crashedCluster) {
		c.fence(3)
		c.Sessions = NewSessions(c.Image, 9000, c.Now)
		c.fence(2)
		c.restart(2)
		c.report(2, 0, 0, true)
		c.leaderAfter(day, ids.NoNode)
		c.restart(3)
		c.leaderAfter(0, 3)
	})
}

// The last leader has lost a part of its records, and nothing is known of the other log.
func TestOnlyAnOperatorChoosesBetweenAnUnknownAndADamagedLog(t *testing.T) {
	eachCluster(t, 2, []int32{3}, func(c crashedCluster) {
		c.fence(3)
		c.Sessions = NewSessions(c.Image, 9000, c.Now)
		c.fence(2)
		c.restart(2)
		c.report(2, 0, 8, true)
		c.restart(3)
		c.leaderAfter(day, ids.NoNode)
		d, _ := ElectLeaders(c.Env, &kmsg.ElectLeadersRequest{ElectionType: 1})
		c.apply(c.t, d)
		c.leaderAfter(0, 2)
	})
}

func TestRecoveryWaitsForAllIfTheLastLeaderHasLostRecords(t *testing.T) {
	newDir := ids.DirectoryID{2, 222}
	clean := func(c crashedCluster, r *kmsg.BrokerRegistrationRequest) {
		r.PreviousBrokerEpoch = c.Image.Cluster.Broker(2).Epoch
	}
	for name, lose := range map[string]func(crashedCluster){
		"a lost tail": func(c crashedCluster) {
			c.restart(2)
			c.report(2, 0, 1, true)
		},
		"older files after a clean stop": func(c crashedCluster) {
			c.register(2, func(r *kmsg.BrokerRegistrationRequest) { clean(c, r) })
			c.report(2, 0, 1, true)
		},
		"a new disk": func(c crashedCluster) {
			c.register(2, func(r *kmsg.BrokerRegistrationRequest) { r.LogDirs[0] = newDir })
			c.reportDirectory(c.t, 2, newDir)
		},
		"a directory removed after a clean stop": func(c crashedCluster) {
			c.register(2, func(r *kmsg.BrokerRegistrationRequest) { clean(c, r); r.LogDirs[0] = newDir })
			c.report(2, 0, 1, false)
			c.reportDirectory(c.t, 2, newDir)
		},
	} {
		t.Run(name, func(t *testing.T) {
			eachCrash(t, 2, true, func(c crashedCluster) {
				lose(c)
				c.Sessions = NewSessions(c.Image, 9000, c.Now) // another controller takes over
				c.report(2, 0, 1, false)
				c.leaderAfter(day, ids.NoNode)
				c.returns(3, 0, 9)
				c.leaderAfter(0, 3)
			})
		})
	}
}

func TestUncleanElectionTakesTheLongestAvailableLog(t *testing.T) {
	eachCrash(t, 3, false, func(c crashedCluster) {
		c.returns(3, 0, 1)
		c.returns(4, 0, 9)
		c.leaderAfter(day, ids.NoNode)
		req := kmsg.NewPtrElectLeadersRequest()
		req.ElectionType = 1
		d, _ := ElectLeaders(c.Env, req)
		c.apply(c.t, d)
		c.leaderAfter(0, 4)
	})
}

// Partition 0 has fewer replicas than min.insync.replicas, as in the middle of a change of the replication factor.
func TestEachPartitionHasItsOwnMinISR(t *testing.T) {
	c := crashedCluster{Env: kafkaLike(t), t: t}
	c.setELR(t, true)
	c.restart(2)
	c.restart(3)
	c.createOn(t, 2)
	c.setMinISR("2")
	second := &records.PartitionRecord{TopicID: c.Image.Topics.ByName("t").ID, PartitionID: 1, Leader: 2,
		Replicas: []ids.NodeID{2, 3}, ISR: []ids.NodeID{2, 3}, Directories: []ids.DirectoryID{{2, 200}, {3, 200}}}
	c.apply(t, Decision{Records: []records.Versioned{{Record: second, Version: 2}}})
	c.fence(3, 2)
	c.heartbeat(t, 3, c.Image.Cluster.Broker(3).Epoch, nil)
	if p := c.Image.Topics.ByName("t").Partition(1); p.Leader != 3 || p.Recovering {
		t.Errorf("the complete replica does not lead: %+v", *p)
	}
}

func TestReplicaInAFailedDirectoryCannotJoinTheISR(t *testing.T) {
	e, topic := threeBrokers(t, false)
	e.apply(t, Decision{Records: []records.Versioned{{Version: 2, Record: &records.BrokerRegistrationChangeRecord{
		BrokerID: 3, BrokerEpoch: e.Image.Cluster.Broker(3).Epoch, LogDirs: []ids.DirectoryID{{3, 200}, {3, 201}}}}}})
	e.heartbeat(t, 3, e.Image.Cluster.Broker(3).Epoch, func(r *kmsg.BrokerHeartbeatRequest) { r.OfflineLogDirs = [][16]byte{{3, 200}} })
	req := alter(2, topic, e.Image.Cluster.Broker(1).Epoch, 1, 2, 3)
	req.Topics[0].Partitions[0].PartitionEpoch = e.partition().PartitionEpoch
	d, err := AlterPartition(e, req)
	if err != nil || d.Reply.(*kmsg.AlterPartitionResponse).Topics[0].Partitions[0].ErrorCode != kerr.IneligibleReplica.Code {
		t.Errorf("%+v, %v", d.Reply, err)
	}
}
