package decide

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// Beyond these numbers, the oldest deleted topics are given up early. They bound the metadata and the brokers' lists.
const maxDeletedTopics, maxDeletedPartitions = 5000, 50_000

// maxReturningPartitions is the size of the largest topic that is kept. Its return must fit into one batch of 8 MiB.
const maxReturningPartitions = extensions.MaxReturningPartitions

// deletedTopics has the decisions that protect topics, keep deleted ones and bring them back.
type deletedTopics struct{ *Env }

func (e *Env) deleted() deletedTopics { return deletedTopics{e} }

// keepDeleted adds the records that let a topic return. They precede its RemoveTopicRecord. The coordinators' topics
// are not kept, because brokers create them again at once. It reports whether the topic is kept.
func (e deletedTopics) keepDeleted(d *Decision, t *image.Topic, purge bool) bool {
	keepMs := min(e.undeleteMs(), math.MaxInt64/2)
	keeps := keepMs > 0 && !purge && !image.IsInternalTopic(t.Name) && t.Name != ids.RemoteMetadataTopic && len(t.Partitions) <= maxReturningPartitions
	for _, p := range t.Partitions {
		for _, id := range p.Replicas {
			b := e.Image.Cluster.Broker(id)
			keeps = keeps && (b == nil || extensions.Supports(b.Registration(), extensions.Gregor))
		}
	}
	var values map[string]string
	if keeps {
		kept, partitions := e.describeDeleted(t, keepMs)
		values = kept.Values(image.DeletedKey, e.Image.Configs.Topic(t.Name), partitions)
	}
	e.setDeleted(d, t.ID, values)
	return keeps
}

// describeDeleted returns the description of a topic that is removed now.
func (e deletedTopics) describeDeleted(t *image.Topic, keepMs int64) (image.DeletedTopic, []image.DeletedPartition) {
	kept := image.DeletedTopic{Name: t.Name, At: e.Wall, Until: e.Wall + keepMs, Partitions: len(t.Partitions), LeaderEpoch: image.ReturnEpoch(t.Partitions)}
	partitions, earlier := make([]image.DeletedPartition, len(t.Partitions)), e.Image.Returned(t.ID)
	if earlier != nil {
		kept.At = max(kept.At, earlier.At+1) // brokers order the deletions of a topic by it
	}
	for i, p := range t.Partitions {
		x := &partitions[i]
		x.Leader, kept.PartitionEpoch = p.Leader, max(kept.PartitionEpoch, p.PartitionEpoch+1)
		for _, id := range p.Replicas {
			inSync := p.IsEligible(id) || p.HasLeader() && slices.Contains(p.ISR, id)
			if inSync {
				x.InSync = append(x.InSync, id)
			}
			if inSync || !p.HasLeader() || !slices.Contains(p.Adding, id) { // an unfinished move is cancelled
				x.Replicas = append(x.Replicas, id)
			}
		}
		if earlier != nil && p.LeaderEpoch == earlier.LeaderEpoch { // it has had no leader since its return
			x.End = earlier.Partition(i).End
		}
	}
	return kept, partitions
}

// checkReturn answers extensions.MustKeepTag.
func (e deletedTopics) checkReturn(t *image.Topic) *Error {
	if e.undeleteMs() < extensions.MinKeptMs {
		return errorf(kerr.PolicyViolation, "The topic would not be kept for long enough: set %s to at least %d.",
			prop.GregorTopicUndeleteMs.Name(), extensions.MinKeptMs)
	}
	return e.whyFinal(t)
}

// whyFinal returns the reason why a topic could not return after its deletion, or nil.
func (e deletedTopics) whyFinal(t *image.Topic) *Error {
	switch {
	case e.undeleteMs() <= 0:
		return errorf(kerr.PolicyViolation, "The topic would not be kept, because %s is 0.", prop.GregorTopicUndeleteMs.Name())
	case image.IsInternalTopic(t.Name) || t.Name == ids.RemoteMetadataTopic:
		return errorf(kerr.PolicyViolation, "The topic would not be kept, because it is internal.")
	case len(t.Partitions) > maxReturningPartitions:
		return errorf(kerr.PolicyViolation, "The topic would not be kept, because it has more than %d partitions.", maxReturningPartitions)
	}
	return e.checkAllRunGregor()
}

func (e deletedTopics) checkAllRunGregor() *Error {
	if id := max(e.Image.Cluster.WithoutUndelete(), apacheKafkaVoter(e.Env)); id != ids.NoNode {
		return errorf(kerr.PolicyViolation, "Node %d is Apache Kafka, where a deleted topic cannot return: restart it with gregor, or unregister it.", id)
	}
	return nil
}

// undeleteMs returns gregor.topic.undelete.ms.
func (e deletedTopics) undeleteMs() int64 {
	if ms, err := strconv.ParseInt(e.ownDynamicValue(prop.GregorTopicUndeleteMs.Name()), 10, 64); err == nil {
		return ms
	}
	return e.Config.Long(prop.GregorTopicUndeleteMs)
}

// setDeleted replaces the description of a deleted topic. image.DeletedKey sorts first, so a decision that is split
// leaves no topic that waits with a part of its description.
func (e deletedTopics) setDeleted(d *Decision, id ids.TopicID, values map[string]string) {
	res := image.DeletedResource(id)
	for _, name := range sortedNames(e.Image.Configs.Of(res)) {
		if _, stays := values[name]; !stays {
			d.add(&records.ConfigRecord{ResourceType: res.Type, ResourceName: res.Name, Name: name}, 0)
		}
	}
	for _, name := range sortedNames(values) {
		d.add(&records.ConfigRecord{ResourceType: res.Type, ResourceName: res.Name, Name: name, Value: new(values[name])}, 0)
	}
}

// PurgeDeletedTopics gives up the deleted topics whose time has passed, and the oldest of too many topics or
// former names. It returns the time in ms after which it has work again, or 0 if no topic waits.
func PurgeDeletedTopics(e *Env) (d Decision, waitMs int64) {
	var waiting []*image.DeletedTopic
	now := e.Wall - e.WallUncertainty
	for _, id := range e.Image.DeletedIDs() {
		if t := e.Image.Deleted(id); t != nil && t.Until > now {
			waiting = append(waiting, t)
		} else if e.Image.Returned(id) == nil {
			e.deleted().setDeleted(&d, id, nil)
		}
	}
	slices.SortStableFunc(waiting, func(a, b *image.DeletedTopic) int { return cmp.Compare(b.At, a.At) })
	partitions := 0
	for i, t := range waiting {
		if partitions += t.Partitions; i >= maxDeletedTopics || partitions > maxDeletedPartitions {
			e.deleted().setDeleted(&d, t.ID, nil)
		} else if left := max(t.Until-e.Wall, 1); waitMs == 0 || left < waitMs { // the uncertainty can end at any time
			waitMs = left
		}
	}
	e.forgetOldestNames(&d)
	return d, waitMs
}

// KeepsDeletedTopic reports whether the records make work for PurgeDeletedTopics.
func KeepsDeletedTopic(recs []records.Versioned) bool {
	return slices.ContainsFunc(recs, func(v records.Versioned) bool {
		r, ok := v.Record.(*records.ConfigRecord)
		return ok && r.ResourceType == extensions.DeletedTopicResource && r.Value != nil
	})
}

// checkProtection refuses the deletion of a topic with gregor.deletion.protection.
func (e deletedTopics) checkProtection(name string) *Error {
	if key := prop.GregorDeletionProtection.Name(); strings.EqualFold(e.topicConfig(name, key), "true") {
		return errorf(kerr.PolicyViolation, "The topic is protected from deletion: first run 'gregor config set topic %s %s=false'.", name, key)
	}
	return nil
}

// checkProtectionSetting refuses a protection that would have no effect, or would end when another voter becomes the active controller.
func (e deletedTopics) checkProtectionSetting(resourceType int8, name string, value *string) *Error {
	if name != prop.GregorDeletionProtection.Name() || value == nil || !strings.EqualFold(strings.TrimSpace(*value), "true") {
		return nil
	}
	if resourceType != image.TopicResource {
		return errorf(kerr.InvalidConfig, "%s protects only a topic that has it: set it on each topic, or start the controllers with delete.topic.enable=false.", name)
	}
	if id := apacheKafkaVoter(e.Env); id != ids.NoNode {
		return errorf(kerr.InvalidConfig, "%s cannot be set, because controller %d is Apache Kafka and would ignore it: restart it with gregor.", name, id)
	}
	return nil
}
