package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/broker/replica/authority"
	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/protocol/extensions"
)

// hasDeadLetters reports whether a broker has sent the request to write dead letters. Like the fetch of a follower,
// such a request counts for no quota, and needs CLUSTER_ACTION.
func (p *produceCall) hasDeadLetters() bool {
	return extensions.LetterTag.In(&p.req.UnknownTags) && p.access.quiet().cluster(opClusterAction)
}

// resumeDeadLetters loads the share partitions of which a share-state coordinator says that their dead letters wait.
func resumeDeadLetters(parts *Parts, req *kmsg.ReadShareGroupStateSummaryRequest) {
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			part, err := parts.Replicas.GetByID(t.TopicID, p.Partition)
			if err != nil {
				continue
			}
			if epoch := part.Leader().Epoch; part.May(authority.Lead, epoch) == nil {
				parts.ShareGroups.Resume(deliverystate.Key{Group: req.GroupID, TopicID: t.TopicID, Partition: p.Partition}, epoch)
			}
		}
	}
}
