package recovery

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/logdir/retired"
	"github.com/gregorbroker/gregor/storage/partlog"
)

// maxPartitions keeps the name of one folder from adding so many partitions that the memory ends.
const maxPartitions = 1_000_000

// replica is the folder of a partition in a log directory.
type replica struct {
	topic  ids.TopicID
	index  int32
	broker ids.NodeID
	dir    ids.DirectoryID
}

// findUnknown adds the replicas of a log directory that the metadata lacks to `found`, by topic name.
func (p *plan) findUnknown(dir string, found map[string][]replica) error {
	meta, err := p.readMeta(dir)
	if err != nil {
		return err
	}
	entries, err := p.FS.ReadDir(dir)
	for _, e := range entries {
		tp, state, ok := retired.ParseName(e.Name)
		if !ok || state != retired.InUse || tp.Topic == ids.MetadataTopic || tp.Partition >= maxPartitions {
			continue
		}
		id, err := partlog.ReadMetadata(p.FS, filepath.Join(dir, e.Name))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		t := p.image.Topics.ByName(tp.Topic)
		if id == (ids.TopicID{}) && t != nil {
			id = t.ID
		}
		if t == nil || t.ID != id || !t.Partition(tp.Partition).Has(meta.NodeID) {
			found[tp.Topic] = append(found[tp.Topic], replica{id, tp.Partition, meta.NodeID, meta.DirectoryID})
		}
	}
	return err
}

// adopt adds the replicas of the directories in p.Adopt. It then lists the topics of this node's directories that are still unknown.
func (p *plan) adopt() error {
	found := map[string][]replica{}
	for _, dir := range p.Adopt {
		if err := p.findUnknown(dir, found); err != nil {
			return err
		}
	}
	for _, name := range slices.Sorted(maps.Keys(found)) {
		if err := p.adoptTopic(name, found[name]); err != nil {
			return fmt.Errorf("cannot adopt topic %s: %w", name, err)
		}
	}
	clear(found)
	for _, dir := range p.Config.LogDirs {
		_ = p.findUnknown(dir, found) // the result is only a hint, and the directory may be new
	}
	p.unknown = slices.Sorted(maps.Keys(found))
	return nil
}

func (p *plan) adoptTopic(name string, found []replica) error {
	var changes []records.Record
	t, count := p.image.Topics.ByName(name), int32(0)
	if t == nil {
		t = &image.Topic{Name: name, ID: found[0].topic}
		changes, count = p.newTopic(t)
	}
	if other := p.image.Topics.ByID(t.ID); other != nil && other != t || t.ID == (ids.TopicID{}) ||
		slices.ContainsFunc(found, func(r replica) bool { return r.topic != t.ID }) {
		p.ambiguous = append(p.ambiguous, name)
		return nil
	}
	byIndex := map[int32][]replica{}
	for _, r := range found {
		byIndex[r.index], count = append(byIndex[r.index], r), max(count, r.index+1)
		if p.image.Cluster.Broker(r.broker) == nil { // an election waits only for registered brokers
			changes = append(changes, &records.RegisterBrokerRecord{BrokerID: r.broker, Fenced: true})
		}
	}
	for i := range count {
		rec := &records.PartitionRecord{TopicID: t.ID, PartitionID: i, Leader: ids.NoNode}
		if old := t.Partition(i); old != nil {
			rec.Replicas, rec.Directories, rec.AddingReplicas, rec.RemovingReplicas = slices.Clone(old.Replicas), slices.Clone(old.Directories), old.Adding, old.Removing
		} else if byIndex[i] == nil { // a partition without records may have no folder
			byIndex[i] = byIndex[found[0].index]
		}
		for _, r := range byIndex[i] {
			if !slices.Contains(rec.Replicas, r.broker) {
				rec.Replicas, rec.Directories = append(rec.Replicas, r.broker), append(rec.Directories, r.dir)
			}
		}
		changes = append(changes, rec)
	}
	p.adopted = append(p.adopted, fmt.Sprintf("%s (partitions: %d)", name, max(int(count), len(t.Partitions))))
	return p.apply(changes)
}

// newTopic returns the records of a topic whose settings are lost, so that none of its records is deleted. It also returns
// the number of partitions if the topic is a coordinator's, because that number decides which partition has a key.
func (p *plan) newTopic(t *image.Topic) (_ []records.Record, partitions int32) {
	policy, v := "delete", p.Config.Values
	switch t.Name {
	case ids.OffsetsTopic:
		policy, partitions = "compact", v.Int(prop.OffsetsTopicNumPartitions)
	case ids.TransactionsTopic:
		policy, partitions = "compact", v.Int(prop.TransactionStateLogNumPartitions)
	case ids.ShareStateTopic:
		partitions = v.Int(prop.ShareCoordinatorStateTopicNumPartitions)
	}
	return []records.Record{&records.TopicRecord{Name: t.Name, TopicID: t.ID}, topicSetting(t.Name, "cleanup.policy", policy),
		topicSetting(t.Name, "retention.ms", "-1"), topicSetting(t.Name, "retention.bytes", "-1")}, partitions
}
