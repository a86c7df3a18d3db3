package controller

import (
	"slices"
	"testing"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/vfs"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// pair is a node with two brokers. Topic "t" has one partition with replicas on both. Broker 2 is the
// preferred leader.
type pair struct {
	*node
	epoch map[int32]int64
}

func newPair(t *testing.T, props map[string]string) *pair {
	p := &pair{open(t, vfs.NewMem(), "/data", props), map[int32]int64{}}
	t.Cleanup(p.close)
	for id := int32(1); id <= 2; id++ {
		p.epoch[id] = p.joinBroker(id, byte(id))
	}
	req := createRequest(0, 1, -1)
	req.Topics[0].Topic, req.Topics[0].ReplicationFactor = "t", -1
	req.Topics[0].ReplicaAssignment = []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{2, 1}}}
	if r := do[*kmsg.CreateTopicsResponse](p.node, req).Topics[0]; r.ErrorCode != 0 {
		t.Fatalf("create: code %d", r.ErrorCode)
	}
	return p
}

func partitionOf(img *image.Image) *image.Partition { return img.Topics.ByName("t").Partition(0) }

func (p *pair) waitForLeader(id ids.NodeID) *image.Partition {
	p.t.Helper()
	return partitionOf(p.wait("the leader", func(img *image.Image) bool { return partitionOf(img).Leader == id }))
}

// setFenced sends a heartbeat in which the broker asks to be fenced or unfenced.
func (p *pair) setFenced(id int32, fenced bool) {
	p.t.Helper()
	if r := p.heartbeat(id, p.epoch[id], int64(p.c.Image().Provenance.Last.Offset), fenced); r.ErrorCode != 0 || r.IsFenced != fenced {
		p.t.Fatalf("heartbeat of broker %d: code %d, fenced %v", id, r.ErrorCode, r.IsFenced)
	}
}

// TestLeadersMoveBackToThePreferredReplica: auto.leader.rebalance.enable is true by default, so
// leadership moves back after leader.imbalance.check.interval.seconds.
func TestLeadersMoveBackToThePreferredReplica(t *testing.T) {
	p := newPair(t, map[string]string{"leader.imbalance.check.interval.seconds": "1"})
	p.setFenced(2, true)
	now := p.waitForLeader(1)
	p.setFenced(2, false)
	req := kmsg.NewPtrAlterPartitionRequest()
	req.Version, req.BrokerID, req.BrokerEpoch = 3, 1, p.epoch[1]
	req.Topics = []kmsg.AlterPartitionRequestTopic{{TopicID: p.c.Image().Topics.ByName("t").ID, Partitions: []kmsg.AlterPartitionRequestTopicPartition{{
		LeaderEpoch: int32(now.LeaderEpoch), PartitionEpoch: now.PartitionEpoch,
		NewEpochISR: []kmsg.AlterPartitionRequestTopicPartitionNewEpochISR{{BrokerID: 1, BrokerEpoch: p.epoch[1]}, {BrokerID: 2, BrokerEpoch: p.epoch[2]}},
	}}}}
	if r := do[*kmsg.AlterPartitionResponse](p.node, req); r.ErrorCode != 0 || r.Topics[0].Partitions[0].ErrorCode != 0 {
		t.Fatalf("AlterPartition: %+v", r)
	}
	p.setFenced(2, false) // at a heartbeat, the controller checks whether the other brokers reach this one
	p.waitForLeader(2)
}

func TestLeadersStayWithoutRebalancing(t *testing.T) {
	v, err := configs.Resolve(map[string]string{"process.roles": "controller", "node.id": "1", "controller.listener.names": "CONTROLLER", "auto.leader.rebalance.enable": "false"})
	if err != nil {
		t.Fatal(err)
	}
	if every := balanceInterval(v); every != 0 {
		t.Errorf("leaders are balanced every %v", every)
	}
}

// TestUncleanElectionFollowsItsConfiguration: a partition without a leader gets a leader as soon as
// the configuration of its topic, or of the cluster, allows unclean elections.
func TestUncleanElectionFollowsItsConfiguration(t *testing.T) {
	for _, resource := range []kmsg.IncrementalAlterConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "t"}, {ResourceType: kmsg.ConfigResourceTypeBroker},
	} {
		t.Run(resource.ResourceType.String(), func(t *testing.T) {
			p := newPair(t, nil)
			p.setFenced(2, true)
			p.waitForLeader(1)
			p.setFenced(1, true)
			p.waitForLeader(ids.NoNode)
			p.setFenced(2, false)
			if now := partitionOf(p.c.Image()); now.HasLeader() {
				t.Fatalf("broker %d leads although it was not in sync", now.Leader)
			}
			yes := "true"
			resource.Configs = []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "unclean.leader.election.enable", Value: &yes}}
			req := kmsg.NewPtrIncrementalAlterConfigsRequest()
			req.Version, req.Resources = 1, []kmsg.IncrementalAlterConfigsRequestResource{resource}
			if r := do[*kmsg.IncrementalAlterConfigsResponse](p.node, req).Resources[0]; r.ErrorCode != 0 {
				t.Fatalf("configuration: code %d", r.ErrorCode)
			}
			if now := p.waitForLeader(2); !now.Recovering || !slices.Equal(now.ISR, []ids.NodeID{2}) {
				t.Errorf("recovering %v, ISR %v", now.Recovering, now.ISR)
			}
		})
	}
}
