package api

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/broker/replica/authority"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/conn"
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

// checkLetterPrefix rejects a new dead-letter topic of a group that a broker would not write to because of its name.
// The controller checks the rest, but does not know the static configuration of the brokers.
func checkLetterPrefix[E any](a *alterer, c *conn.Call, r resourceID, entries []E, changeOf func(*E) change) resourceError {
	if int8(r.typ) != image.GroupResource {
		return resourceError{}
	}
	key, name := prop.ErrorsDeadletterqueueTopicName.Name(), ""
	for i := range entries {
		if ch := changeOf(&entries[i]); ch.name == key && ch.op == opSet {
			name = *ch.value
		}
	}
	img, client := a.replicas.Image(), a.access.of(c)
	isUnchanged := name == img.Configs.Of(image.Resource{Type: image.GroupResource, Name: r.name})[key]
	if name == "" || isUnchanged || !client.quiet().group(opAlterConfigs, r.name) { // the controller denies the request
		return resourceError{}
	}
	values := a.config.Layers().Values
	prefix := values.RequiredLetterPrefix(name)
	img.Cluster.EachBroker(func(b *image.Broker) bool {
		if !extensions.Supports(b.Registration(), extensions.Gregor) {
			prefix = values.String(prop.ErrorsDeadletterqueueTopicNamePrefix)
		}
		return true
	})
	if err := configs.CheckLetterTopicName(name, prefix); err != nil {
		return resourceError{kerr.InvalidConfig, err.Error()}
	}
	return resourceError{}
}
