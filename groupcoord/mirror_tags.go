package groupcoord

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// A mirror's offsets are stored only while their topic has the source in extensions.MirrorTag. The shard checks this when
// it decides, not when the request arrives: a request that has waited must not undo the commits after a promotion.

func hasOtherSource(topics Topics, name string, tags *kmsg.Tags) bool {
	source, tagged := extensions.MirrorTag.Get(tags)
	return tagged && (source == "" || source != topics.MirrorSource(name))
}

// markOwnOffsets gives a leader epoch to each offset that a client commits in a copy. Only a mirror's offsets then lack
// one, so it can tell a consumer that has moved here from a group that the source has reset.
func markOwnOffsets(topics Topics, req *kmsg.OffsetCommitRequest) {
	lacksEpoch := func(p kmsg.OffsetCommitRequestTopicPartition) bool { return p.LeaderEpoch < 0 }
	for i := range req.Topics {
		t := &req.Topics[i]
		if !slices.ContainsFunc(t.Partitions, lacksEpoch) || extensions.MirrorTag.In(&t.UnknownTags) {
			continue
		}
		if source := topics.MirrorSource(t.Topic); source == "" || source == extensions.FromBackup {
			continue
		}
		for j := range t.Partitions {
			if p := &t.Partitions[j]; lacksEpoch(*p) {
				p.LeaderEpoch = int32(topics.LeaderEpoch(ids.TopicPartition{Topic: t.Topic, Partition: p.Partition}))
			}
		}
	}
}

// splitCommitBySource returns the part of a request that may be committed, and the answers for the rest.
func splitCommitBySource(topics Topics, req *kmsg.OffsetCommitRequest) (*kmsg.OffsetCommitRequest, []kmsg.OffsetCommitResponseTopic) {
	isRefused := func(t kmsg.OffsetCommitRequestTopic) bool { return hasOtherSource(topics, t.Topic, &t.UnknownTags) }
	if !slices.ContainsFunc(req.Topics, isRefused) {
		return req, nil
	}
	allowed := *req
	allowed.Topics = nil
	var refused []kmsg.OffsetCommitResponseTopic
	for _, t := range req.Topics {
		if isRefused(t) {
			refused = append(refused, refuseCommit(&t, t.Partitions, kerr.PolicyViolation.Code))
		} else {
			allowed.Topics = append(allowed.Topics, t)
		}
	}
	return &allowed, refused
}

// splitShareOffsetsBySource is like splitCommitBySource, for AlterShareGroupOffsets.
func splitShareOffsetsBySource(topics Topics, req *kmsg.AlterShareGroupOffsetsRequest) (
	*kmsg.AlterShareGroupOffsetsRequest, []kmsg.AlterShareGroupOffsetsResponseTopic) {
	allowed := *req
	allowed.Topics = nil
	var refused []kmsg.AlterShareGroupOffsetsResponseTopic
	for _, t := range req.Topics {
		id, exists := topics.IDOf(t.Topic)
		if !exists || !hasOtherSource(topics, t.Topic, &t.UnknownTags) {
			allowed.Topics = append(allowed.Topics, t)
			continue
		}
		answer := kmsg.AlterShareGroupOffsetsResponseTopic{Topic: t.Topic, TopicID: id}
		for _, p := range t.Partitions {
			answer.Partitions = append(answer.Partitions, kmsg.AlterShareGroupOffsetsResponseTopicPartition{
				Partition: p.Partition, ErrorCode: kerr.PolicyViolation.Code})
		}
		refused = append(refused, answer)
	}
	return &allowed, refused
}
