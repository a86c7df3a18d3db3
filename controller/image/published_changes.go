package image

import "github.com/gregorbroker/gregor/protocol/ids"

// TopicsDelta lists the changed topics.
type TopicsDelta struct {
	// Changed are the created and changed topics, sorted by name.
	Changed []TopicChange
	// Deleted are the deleted topics in their last state, sorted by name. A topic that was deleted and
	// created again is in both Changed and Deleted, with the same id if it has returned. Publishers must process the
	// deleted topics first.
	Deleted []*Topic
}

// TopicChange is a topic before and after a delta.
type TopicChange struct {
	Old *Topic // nil if created
	New *Topic
	// Partitions are the created and changed partitions, sorted by index.
	Partitions []PartitionChange
}

// PartitionChange is a partition before and after a delta. Old is nil if the partition was created.
type PartitionChange struct {
	Index    int32
	Old, New *Partition
}

// BrokerChange is a broker before and after a delta. Old is nil if the broker is new, and New is nil
// if it was unregistered.
type BrokerChange = Change[*Broker]

// ControllerChange is a controller before and after a delta.
type ControllerChange = Change[*Controller]

// ClusterDelta lists the changed registrations.
type ClusterDelta struct {
	Brokers     []BrokerChange     // sorted by id
	Controllers []ControllerChange // sorted by id
}

// ConfigsDelta lists the changed configurations.
type ConfigsDelta struct {
	Changed []ConfigChange // sorted by type and name
}

// ConfigChange is the configuration of a resource before and after a delta. A configuration without
// values is nil.
type ConfigChange struct {
	Resource Resource
	Old, New map[string]string
}

// FeaturesDelta lists the changed feature levels.
type FeaturesDelta struct {
	Changed []FeatureChange // sorted by name
}

// FeatureChange is a feature level before and after a delta. The level is 0 if the feature was not
// finalized.
type FeatureChange struct {
	Name     string
	Old, New int16
}

// Topics returns the changed topics, or nil.
func (d *Delta) Topics() *TopicsDelta { return d.topics }

// Removal describes a record that deletes a topic, or that takes one partition from a broker.
type Removal struct {
	Name       string
	ID         ids.TopicID
	Partitions int32 // of a deleted topic

	Broker ids.NodeID // NoNode if the topic is deleted
	Index  int32
	Epoch  ids.LeaderEpoch // of the partition after the record; for a deleted topic, its ReturnEpoch
	InSync bool            // the replica was in the ISR before the record
}

// Removals returns the removals in the order of their records. Unlike Topics, it includes what the same delta has
// created, and nothing that is only missing from a snapshot.
func (d *Delta) Removals() []Removal { return d.topicsEdit.removals }

// UncleanElection describes a record that elects a leader which may lack committed records.
type UncleanElection struct {
	ID       ids.TopicID
	Index    int32
	Replicas []ids.NodeID // before the record
}

// UncleanElections also returns the elections that later records of the delta have replaced.
func (d *Delta) UncleanElections() []UncleanElection { return d.topicsEdit.elections }

// Cluster returns the changed registrations, or nil.
func (d *Delta) Cluster() *ClusterDelta { return d.cluster }

// Configs returns the changed configurations, or nil.
func (d *Delta) Configs() *ConfigsDelta { return d.configs }

// Features returns the changed feature levels, or nil.
func (d *Delta) Features() *FeaturesDelta { return d.features }

// Quotas returns the changed quotas, sorted by entity.
func (d *Delta) Quotas() []Change[*Quota] { return d.other.quotas }

// ACLs returns the added and removed access control entries, sorted by id.
func (d *Delta) ACLs() []Change[*ACL] { return d.other.acls }

// Scram returns the changed credentials, sorted by mechanism and user.
func (d *Delta) Scram() []Change[*ScramCredential] { return d.other.scram }

// Tokens returns the changed delegation tokens, sorted by id.
func (d *Delta) Tokens() []Change[*Token] { return d.other.tokens }

// LocalChanges lists the partitions of a TopicsDelta that concern one broker. A partition is
// in one list only, unless its topic was deleted and created again.
type LocalChanges struct {
	// Deleted has the partitions whose replica on this broker must be deleted.
	Deleted []LocalPartition
	// Leaders and Followers are the changed partitions that the broker leads or follows. Old
	// is nil if the broker had no replica before.
	Leaders, Followers []LocalPartition
}

// LocalPartition is a partition in LocalChanges. If the topic was deleted, New is nil, and Topic is
// the last state of the topic.
type LocalPartition struct {
	Topic    *Topic
	Index    int32
	Old, New *Partition
}

// Local returns the changes that concern one broker.
func (t *TopicsDelta) Local(broker ids.NodeID) LocalChanges {
	var out LocalChanges
	for _, topic := range t.Deleted {
		for i, p := range topic.Partitions {
			if p.Has(broker) {
				out.Deleted = append(out.Deleted, LocalPartition{topic, int32(i), p, nil})
			}
		}
	}
	for _, c := range t.Changed {
		for _, p := range c.Partitions {
			out.add(broker, c.New, p)
		}
	}
	return out
}

func (l *LocalChanges) add(broker ids.NodeID, topic *Topic, c PartitionChange) {
	p := LocalPartition{topic, c.Index, c.Old, c.New}
	if c.Old != nil && !c.Old.Has(broker) {
		p.Old = nil
	}
	switch {
	case c.New.Leader == broker:
		l.Leaders = append(l.Leaders, p)
	case c.New.Has(broker):
		l.Followers = append(l.Followers, p)
	case p.Old != nil:
		l.Deleted = append(l.Deleted, p)
	}
}
