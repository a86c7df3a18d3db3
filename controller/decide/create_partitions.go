package decide

import (
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// CreatePartitions adds partitions to topics. A topic that occurs twice in the request is not changed.
func CreatePartitions(e *Env, req *kmsg.CreatePartitionsRequest) (Decision, error) {
	resp := req.ResponseKind().(*kmsg.CreatePartitionsResponse)
	d := Decision{Atomic: true, Reply: resp}
	topics, duplicates := splitDuplicates(req.Topics, func(t *kmsg.CreatePartitionsRequestTopic) string { return t.Topic })
	answer := func(name string, err *Error) {
		t := kmsg.NewCreatePartitionsResponseTopic()
		t.Topic, t.ErrorCode, t.ErrorMessage = name, err.code(), err.message()
		resp.Topics = append(resp.Topics, t)
	}
	for _, name := range duplicates {
		answer(name, errorf(kerr.InvalidRequest, "Duplicate topic name."))
	}
	rules := rulesOf(e)
	for _, t := range topics {
		answer(t.Topic, e.addPartitions(&d, rules, t))
	}
	if req.ValidateOnly {
		d.Records = nil
	}
	return d, nil
}

func (e *Env) addPartitions(d *Decision, rules *topicRules, t *kmsg.CreatePartitionsRequestTopic) *Error {
	topic := e.Image.Topics.ByName(t.Topic)
	if topic == nil || topic.Partition(0) == nil {
		return &Error{Code: kerr.UnknownTopicOrPartition.Code}
	}
	if err := checkMirrorTag(e.Image, t.Topic, &t.UnknownTags); err != nil {
		return err
	}
	have, want := len(topic.Partitions), int(t.Count)
	switch {
	case want == have:
		return errorf(kerr.InvalidPartitions, "Topic already has %d partition(s).", have)
	case want < have:
		return errorf(kerr.InvalidPartitions, "The topic %s currently has %d partition(s); %d would not be an increase.", t.Topic, have, want)
	case t.Topic == ids.RemoteMetadataTopic && e.Config.RemoteStorageEnabled():
		return errorf(kerr.InvalidPartitions, "With more partitions of %s, the brokers would no longer find the segments in remote storage.", t.Topic)
	case t.Assignment != nil && len(t.Assignment) != want-have:
		return errorf(kerr.InvalidReplicaAssignment, "Attempted to add %d additional partition(s), but only %d assignment(s) were specified.", want-have, len(t.Assignment))
	}
	if err := rules.checkPartitions(t.Topic, want); err != nil {
		return err
	}
	if len(d.Records)+want-have > MaxRecords {
		return &Error{Code: kerr.UnknownServerError.Code} // Kafka returns the same code
	}
	if err := e.charge(want - have); err != nil {
		return err
	}
	parts, err := e.placeAdded(topic, t, want-have)
	if err != nil {
		return err
	}
	epoch := max(topic.FirstEpoch, e.Image.FirstLeaderEpoch(topic.Name))
	addedAt := e.NextOffset
	if e.Image.Configs.MirrorSource(topic.Name) != "" {
		addedAt = ids.NoOffset
	}
	for i, p := range parts {
		p.LeaderEpoch, p.AddedAt = epoch, addedAt
		d.add(p.Record(topic.ID, int32(have+i), e.mv(), e.elr()), e.mv().PartitionVersion())
	}
	return nil
}

func (e *Env) placeAdded(topic *image.Topic, t *kmsg.CreatePartitionsRequestTopic, more int) ([]*image.Partition, *Error) {
	factor := len(topic.Partition(0).Replicas)
	if t.Assignment == nil {
		parts, err := e.place(more, factor, topic.Partitions...)
		if err != nil && err.Message == allFenced {
			return nil, errorf(kerr.InvalidReplicationFactor, "Unable to replicate the partition %d time(s): %s", factor, allFenced)
		}
		return parts, err
	}
	var parts []*image.Partition
	for i, a := range t.Assignment {
		replicas := nodes(a.Replicas)
		if err := e.checkAssignment(replicas, factor); err != nil {
			return nil, err
		}
		isr := e.activeReplicas(replicas)
		if len(isr) == 0 {
			return nil, errorf(kerr.InvalidReplicaAssignment, "All brokers specified in the manual partition assignment for partition %d are fenced or in controlled shutdown.", len(topic.Partitions)+i)
		}
		parts = append(parts, e.newPartition(replicas, isr))
	}
	return parts, nil
}
