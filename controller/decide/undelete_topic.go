package decide

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// decideOne answers a request whose only topic has the tag of an undeletion or a rename.
func decideOne(req *kmsg.CreateTopicsRequest, decide func(*Decision, *kmsg.Tags, *kmsg.CreateTopicsResponseTopic) *Error) Decision {
	resp, result := req.ResponseKind().(*kmsg.CreateTopicsResponse), kmsg.NewCreateTopicsResponseTopic()
	d := Decision{Atomic: true, Reply: resp}
	result.Topic = req.Topics[0].Topic
	err := decide(&d, &req.Topics[0].UnknownTags, &result)
	if err != nil {
		result = topicFailure(result.Topic, err)
	}
	if resp.Topics = append(resp.Topics, result); err != nil || req.ValidateOnly {
		d.Records = nil
	}
	return d
}

// freeName checks the name of a topic that returns. It deletes the topic that has it only if that one can return too.
func (e deletedTopics) freeName(d *Decision, name string, replaces ids.TopicID) *Error {
	other := e.Image.Topics.ByName(name)
	switch {
	case image.IsInternalTopic(name) || name == ids.RemoteMetadataTopic || name == ids.MetadataTopic:
		return errorf(kerr.InvalidTopicException, "'%s' is the name of an internal topic.", name)
	case other == nil || other.ID != replaces:
		return e.checkNewName(d, name)
	case e.MayDelete != nil && !e.MayDelete(name):
		return errorf(kerr.TopicAuthorizationFailed, "To replace '%s', the client also needs the right to delete it.", name)
	case !e.Config.Bool(prop.DeleteTopicEnable):
		return errorf(kerr.TopicDeletionDisabled, "No topic can be replaced while delete.topic.enable is false.")
	case !e.keepDeleted(d, other, false):
		return errorf(kerr.PolicyViolation, "The topic that has the name '%s' would not be kept: set gregor.topic.undelete.ms above 0, or delete that topic first.", name)
	}
	e.removeTopic(d, other)
	return e.checkProtection(name)
}

// undeleteTopic creates a topic with its former id, settings and replicas. The partitions have no leaders: a broker may have
// given up its log since the client has seen it, so returnedLeader waits until the log is open.
func (e deletedTopics) undeleteTopic(d *Decision, tags *kmsg.Tags, result *kmsg.CreateTopicsResponseTopic) *Error {
	u, ok := extensions.UndeleteTag.Get(tags)
	if !ok {
		return errorf(kerr.InvalidRequest, "The description of the topic to undelete is invalid.")
	}
	t, name := e.Image.Deleted(u.ID), result.Topic
	if t == nil || t.LeaderEpoch != u.LeaderEpoch || len(u.Sources) != t.Partitions {
		return errorf(kerr.UnknownTopicID, "The deleted topic %s has returned or was given up, or this controller has lost it while it ran Apache Kafka.", u.ID)
	}
	if err := e.checkAllRunGregor(); err != nil {
		return err
	}
	settings, partitions := t.Settings(), make([]image.DeletedPartition, t.Partitions)
	if name != t.Name && isTiered(settings) {
		return errorf(kerr.PolicyViolation, "A tiered topic returns only as '%s', because its objects have this name: use --replace if another topic has taken it.", t.Name)
	}
	if err := e.freeName(d, name, u.Replaces); err != nil {
		return err
	}
	if err := rulesOf(e.Env).checkName(name); err != nil && name != t.Name { // the rest of the topic returns as it was
		return err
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
	addReturningTopic(d, name, t.ID, settings)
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

// addReturningTopic adds the records of a topic that has records already, except those of its partitions.
func addReturningTopic(d *Decision, name string, id ids.TopicID, settings map[string]string) {
	d.add(&records.TopicRecord{Name: name, TopicID: id, CreatedAt: ids.NoOffset}, 0)
	for _, key := range sortedNames(settings) {
		d.add(&records.ConfigRecord{ResourceType: image.TopicResource, ResourceName: name, Name: key, Value: new(settings[key])}, 0)
	}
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
