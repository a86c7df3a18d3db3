package recovery

import (
	"fmt"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// rewrite decides the recovered metadata, except for the changes of single records in snapshotRecords.
func (p *plan) rewrite() (err error) {
	if p.next, err = nextCounters(p.copies, p.Now); err != nil {
		return err
	}
	p.image = p.source.image
	if err := p.adopt(); err != nil {
		return err
	}
	changes := []records.Record{&records.ProducerIDsRecord{BrokerID: ids.NoNode, BrokerEpoch: -1, NextProducerID: p.next.producerID}}
	key, byDefault := prop.UncleanLeaderElectionEnable.Name(), p.Config.Values.Bool(prop.UncleanLeaderElectionEnable)
	p.image.Configs.EachOf(image.BrokerResource, func(_ string, values map[string]string) { byDefault = byDefault || isTrue(values[key]) })
	p.image.Topics.Each(func(t *image.Topic) bool {
		replicated := false
		for i, part := range t.Partitions {
			if replicated = replicated || len(part.Replicas) > 1; part.Reassigning() {
				p.moving = append(p.moving, fmt.Sprintf("%s-%d", t.Name, i))
			}
		}
		// An unclean election would take the first broker that returns, and the others would drop their records.
		if value, set := p.image.Configs.Topic(t.Name)[key]; replicated && (isTrue(value) || !set && byDefault) {
			p.unclean, changes = append(p.unclean, t.Name), append(changes, topicSetting(t.Name, key, "false"))
		}
		return true
	})
	return p.apply(slices.Concat(changes, p.renewDeletedTopics(), suspendRetention()))
}

// renewDeletedTopics lets the deleted topics wait for their whole time again. Nobody could undelete them without a quorum, and
// the lost end of the log may have done so.
func (p *plan) renewDeletedTopics() (changes []records.Record) {
	for _, id := range p.image.DeletedIDs() {
		t := p.image.Deleted(id)
		if t == nil {
			continue
		}
		t.Until += max(p.Now.UnixMilli()-t.At, 0)
		res, value := image.DeletedResource(id), t.Values(image.DeletedKey, nil, nil)[image.DeletedKey]
		changes = append(changes, &records.ConfigRecord{ResourceType: res.Type, ResourceName: res.Name, Name: image.DeletedKey, Value: &value})
		p.deleted = append(p.deleted, t.Name)
	}
	slices.Sort(p.deleted)
	return changes
}

func isTrue(value string) bool { return strings.EqualFold(strings.TrimSpace(value), "true") }

func topicSetting(topic, key, value string) records.Record {
	return &records.ConfigRecord{ResourceType: image.TopicResource, ResourceName: topic, Name: key, Value: &value}
}

func (p *plan) apply(changes []records.Record) error {
	delta := image.NewDelta(p.image)
	for _, r := range changes {
		if err := delta.Replay(r); err != nil {
			return err
		}
	}
	p.image = delta.Apply(image.Provenance{})
	return nil
}

// snapshotRecords yields the recovered metadata. It keeps no claim of the source about which nodes run or are in sync.
func (p *plan) snapshotRecords(yield func([]byte) bool) {
	var buf []byte
	for v := range p.image.Records() {
		switch r := v.Record.(type) {
		case *records.RegisterControllerRecord: // a lost controller would block upgrades, and the others register again
			continue
		case *records.RegisterBrokerRecord:
			r.Fenced = true
		case *records.PartitionRecord:
			resetPartition(r, p.next.epoch, p.image.Features.ELR())
		}
		if buf = records.Append(buf[:0], v.Record, v.Version); !yield(buf) {
			return
		}
	}
}

// resetPartition gives a partition the state in which the controller waits for all replicas and elects the longest log. It also ends a
// reassignment with all replicas kept, because the lost end may have completed or cancelled it.
func resetPartition(r *records.PartitionRecord, epoch ids.LeaderEpoch, elr bool) {
	*r = records.PartitionRecord{TopicID: r.TopicID, PartitionID: r.PartitionID, Replicas: r.Replicas, Directories: r.Directories,
		Leader: ids.NoNode, LeaderEpoch: epoch, PartitionEpoch: int32(epoch)}
	switch { // an only replica gets the state after an ordinary fencing, from which Apache Kafka elects it too
	case len(r.Replicas) > 1:
	case elr:
		r.EligibleLeaderReplicas, r.LastKnownELR = r.Replicas, r.Replicas
	default:
		r.ISR = r.Replicas
	}
}
