package decide

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// Kafka has no record that changes a name. So a rename is one batch that removes the topic, and creates it with the same
// id, settings, replicas and leaders. Brokers and coordinators find it described as a topic that has returned, and keep
// its logs and offsets. No metadata shows the topic as deleted, so nothing can purge it.

// renameTopic gives the topic of an extensions.Rename the name of the result.
func (e deletedTopics) renameTopic(d *Decision, tags *kmsg.Tags, result *kmsg.CreateTopicsResponseTopic) *Error {
	r, _ := extensions.RenameTag.Get(tags)
	t, name := e.Image.Topics.ByID(r.ID), result.Topic
	if t == nil {
		return errorf(kerr.UnknownTopicID, "The topic was deleted in the meantime.")
	}
	result.TopicID = t.ID
	if t.Name == name { // the request has arrived twice
		return nil
	}
	earlier := e.Image.Returned(t.ID)
	if earlier != nil && earlier.LeaderEpoch > r.LeaderEpoch {
		return errorf(kerr.InvalidRequest, "The topic was renamed or undeleted in the meantime: repeat the command.")
	}
	if err := cmp.Or(e.checkOldName(t), e.checkAllCanRename(), e.freeName(d, name, ids.TopicID{}), e.checkRenamable(t, name)); err != nil {
		return err
	}
	if err := e.charge(len(t.Partitions)); err != nil {
		return err
	}

	former := e.formerName(t)
	former.AddRename(t.ID)
	d.add(former.Record(), 0)
	d.add(&records.RemoveTopicRecord{TopicID: t.ID}, 0)
	addReturningTopic(d, name, t.ID, e.Image.Configs.Topic(t.Name))
	described, partitions := e.describeDeleted(t, 0)
	for i, p := range t.Partitions {
		renamed := *p
		renamed.LeaderEpoch = described.LeaderEpoch + 1 // the described epoch itself means that no leader was elected yet
		renamed.PartitionEpoch = described.PartitionEpoch
		d.add(renamed.Record(t.ID, int32(i), e.mv(), e.elr()), e.mv().PartitionVersion())
	}
	e.setDeleted(d, t.ID, described.Values(image.ReturnedKey, nil, partitions))
	return nil
}

// checkOldName applies the rules of a deletion, because the topic's clients lose it.
func (e deletedTopics) checkOldName(t *image.Topic) *Error {
	switch {
	case e.MayDelete != nil && !e.MayDelete(t.Name):
		return errorf(kerr.TopicAuthorizationFailed, "A rename needs DELETE on the old name.")
	case !e.Config.Bool(prop.DeleteTopicEnable):
		return errorf(kerr.TopicDeletionDisabled, "No topic can be renamed while delete.topic.enable is false.")
	case belongsToBrokers(t.Name):
		return errorf(kerr.InvalidTopicException, "'%s' is an internal topic.", t.Name)
	}
	return e.checkProtection(t.Name)
}

// checkAllCanRename asks all brokers, because each may have a replica, offsets or a transaction of the topic.
func (e deletedTopics) checkAllCanRename() *Error {
	node := apacheKafkaVoter(e.Env)
	e.Image.Cluster.EachBroker(func(b *image.Broker) bool {
		if !extensions.Supports(b.Registration(), extensions.Renames) {
			node = b.ID
		}
		return node == ids.NoNode
	})
	if node == ids.NoNode {
		return nil
	}
	return errorf(kerr.PolicyViolation, "Node %d is Apache Kafka or an earlier gregor, which cannot rename a topic: upgrade it, or use 'gregor topic copy'.", node)
}

// checkRenamable checks the state and the settings of a topic that is to get a name.
func (e deletedTopics) checkRenamable(t *image.Topic, name string) *Error {
	settings := e.Image.Configs.Topic(t.Name)
	// A broker keeps only the log of a replica that it is not adding, and must be running to rename its folder at once.
	unsettled := slices.IndexFunc(t.Partitions, func(p *image.Partition) bool {
		return !p.HasLeader() || len(p.ISR) < len(p.Replicas) || len(p.Adding)+len(p.Removing) > 0
	})
	switch {
	case isTiered(settings):
		return errorf(kerr.PolicyViolation, "The topic is tiered, and its objects have its name: use 'gregor topic copy'.")
	case e.Image.Configs.MirrorSource(t.Name) != "":
		return errorf(kerr.PolicyViolation, "A mirror or a restore writes to the topic under its name: promote the topic, or finish the restore.")
	case len(t.Partitions) > maxReturningPartitions:
		return errorf(kerr.PolicyViolation, "The topic has more than %d partitions: use 'gregor topic copy'.", maxReturningPartitions)
	case unsettled >= 0:
		return errorf(kerr.PolicyViolation, "Partition %d is being reassigned, or has replicas that are offline or out of sync: "+
			"'gregor doctor' names the cause.", unsettled)
	}
	rules := rulesOf(e.Env)
	if !rules.applyTo(t.Name) { // an exempt name must not be a way around the rules
		return rules.checkNew(name, t.Partitions, settings)
	}
	return rules.checkName(name)
}
