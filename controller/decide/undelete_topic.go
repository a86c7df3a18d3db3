package decide

import (
	"encoding/json"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// Undeletion asks for the return of a deleted topic. The client has compared the logs of its replicas.
type Undeletion struct {
	ID ids.TopicID
	// LeaderEpoch is that of the image.DeletedTopic, so that a late request cannot undo a later deletion.
	LeaderEpoch ids.LeaderEpoch
	// Sources has one element for each partition. If it names no broker, the partition elects the longest of all its logs.
	Sources []image.Source
}

// Field returns the value of a tagged field, and reports whether it is there.
func Field(tags *kmsg.Tags, tag uint32) (value []byte, ok bool) {
	tags.Each(func(t uint32, b []byte) {
		if t == tag {
			value, ok = b, true
		}
	})
	return value, ok
}

// undeleteTopic creates a topic with its former id, settings and replicas. The partitions have no leaders: a broker may have
// given up its log since the client has seen it, so returnedLeader waits until the log is open.
func (e deletedTopics) undeleteTopic(d *Decision, field []byte, taken map[ids.TopicID]bool, result *kmsg.CreateTopicsResponseTopic) *Error {
	var u Undeletion
	if len(field) > 256*MaxPartitions || json.Unmarshal(field, &u) != nil || taken[u.ID] {
		return errorf(kerr.InvalidRequest, "The description of the topic to undelete is invalid or repeated.")
	}
	t, name := e.Image.Deleted(u.ID), result.Topic
	if t == nil || t.LeaderEpoch != u.LeaderEpoch || len(u.Sources) != t.Partitions {
		return errorf(kerr.UnknownTopicID, "The deleted topic %s can no longer return in this state.", u.ID)
	}
	if id := max(e.Image.Cluster.WithoutUndelete(), e.voterWithoutUndelete()); id != ids.NoNode {
		return errorf(kerr.PolicyViolation, "Node %d is Apache Kafka or an older gregor, where a deleted topic cannot return: restart it with this version of gregor, or unregister it.", id)
	}
	settings, partitions := t.Settings(), make([]image.DeletedPartition, t.Partitions)
	if name != t.Name && isTiered(settings) {
		return errorf(kerr.PolicyViolation, "A tiered topic returns only as '%s', because its objects have this name: first delete the topic that has taken it.", t.Name)
	}
	if image.IsInternalTopic(name) || name == ids.RemoteMetadataTopic {
		return errorf(kerr.InvalidTopicException, "'%s' is the name of an internal topic.", name)
	}
	for i, source := range u.Sources {
		p := t.Partition(i)
		if len(p.Replicas) == 0 || len(source.Brokers) > len(p.Replicas) || !containsAll(p.Replicas, source.Brokers) {
			return errorf(kerr.InvalidReplicaAssignment, "Partition %d can return only from the brokers %v.", i, p.Replicas)
		}
		p.Source, p.InSync = source, nil
		partitions[i] = p
	}
	if err := e.charge(len(partitions)); err != nil {
		return err
	}
	taken[t.ID] = true
	d.add(&records.TopicRecord{Name: name, TopicID: t.ID}, 0)
	for _, key := range sortedNames(settings) {
		d.add(&records.ConfigRecord{ResourceType: image.TopicResource, ResourceName: name, Name: key, Value: new(settings[key])}, 0)
	}
	for i, x := range partitions {
		p := e.newPartition(x.Replicas, x.Replicas)
		p.Leader, p.ISR, p.LeaderEpoch, p.PartitionEpoch = ids.NoNode, []ids.NodeID{}, t.LeaderEpoch, t.PartitionEpoch
		d.add(p.Record(t.ID, int32(i), e.mv(), e.elr()), e.mv().PartitionVersion())
	}
	e.setDeleted(d, t.ID, t.Values(image.ReturnedKey, nil, partitions))
	result.TopicID, result.NumPartitions, result.ReplicationFactor = t.ID, int32(len(partitions)), int16(len(partitions[0].Replicas))
	result.Configs = e.describeTopic(settings)
	return nil
}

// source returns the logs from which a partition returns. It names no broker once the partition has had a leader.
func (c *change) source() image.Source {
	if t := c.env.Image.Returned(c.key.topic); t != nil && t.LeaderEpoch == c.p.LeaderEpoch {
		return t.Partition(int(c.key.index)).Source
	}
	return image.Source{}
}

// returnedLeader elects the first source that has opened its log and found it whole. An unclean election takes another
// log only if no source can still report.
func (c *change) returnedLeader(s image.Source) (leader ids.NodeID, lossy bool) {
	expected := false
	for _, id := range s.Brokers {
		end, reported := c.logEnd(id)
		if c.available(id) && reported && end.Offset == s.End {
			c.isr = []ids.NodeID{id}
			return id, false
		}
		expected = expected || c.available(id) && !reported
	}
	if expected {
		return ids.NoNode, false
	}
	if c.awaited, leader = s.Brokers, ids.NoNode; c.election == unclean {
		leader = c.uncleanLeader()
	}
	return leader, leader != ids.NoNode
}
