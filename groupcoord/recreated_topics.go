package groupcoord

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/ids"
)

// correctOldEpochs handles the offsets of a member whose leader epoch is lower than any in their topic.
//
//   - If the group has run since before the topic was created, the offset is a position in the deleted topic with that name, and
//     becomes 0. A member commits such a position until it has read a new record, and librdkafka resumes there without a validation.
//   - Otherwise the application has sent the epoch 0 instead of none. The epoch is dropped, or the next member would find a truncation.
func (sh *shard) correctOldEpochs(req *kmsg.OffsetCommitRequest) {
	runsSince, isKnown := sh.newPartitions.OldestJoin(req.Group)
	if req.MemberID == "" || !isKnown {
		return
	}
	for _, t := range req.Topics {
		for i := range t.Partitions {
			p := &t.Partitions[i]
			epoch := ids.LeaderEpoch(p.LeaderEpoch)
			if epoch < 0 || epoch >= sh.s.topics.FirstEpoch(ids.TopicPartition{Topic: t.Topic, Partition: p.Partition}) {
				continue
			}
			topic, _ := sh.image().Topic(t.Topic)
			if topic.CreatedAt <= 0 { // a copy continues the offsets of its original
				continue
			}
			p.LeaderEpoch = int32(ids.NoEpoch)
			if runsSince < topic.CreatedAt && !sh.s.policy(req.Group).StartsLikeKafka {
				p.Offset = 0
			}
		}
	}
}
