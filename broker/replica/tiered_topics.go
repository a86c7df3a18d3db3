package replica

import (
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/ids"
	"go.uber.org/zap"
)

// A tiered topic keeps its older segments in remote storage (KIP-405). A broker without remote storage
// could not serve them, and could not tell which local segments it may delete. Such a broker neither opens, leads nor follows the partitions of such a topic.

func isTiered(config map[string]string) bool {
	return strings.EqualFold(strings.TrimSpace(config[prop.RemoteStorageEnable.Name()]), "true")
}

// lacksStoreFor reports whether a topic is tiered, and this broker has no remote storage.
func (m *Manager) lacksStoreFor(topic string) bool { return m.opts.Logs.KeptClosed(topic) }

// recordTieredTopics records which topics are tiered after the delta. It returns this broker's partitions of the topics
// for which this has changed, because their roles must be assigned again.
func (m *Manager) recordTieredTopics(d *image.Delta, img *image.Image) (changed []image.LocalPartition) {
	c := d.Configs()
	if c == nil || m.remote != nil {
		return nil
	}
	for _, change := range c.Changed {
		name, tiered := change.Resource.Name, isTiered(change.New)
		if change.Resource.Type != image.TopicResource || tiered == m.lacksStoreFor(name) {
			continue
		}
		m.opts.Logs.KeepClosed(name, tiered)
		if !tiered {
			delete(m.tieredLogged, name)
		}
		if t := img.Topics.ByName(name); t != nil {
			for i, p := range t.Partitions {
				if p.Has(m.opts.Node) {
					changed = append(changed, image.LocalPartition{Topic: t, Index: int32(i), New: p})
				}
			}
		}
	}
	return changed
}

// serves reports whether this broker may lead and follow a topic. If not, it logs the reason once.
func (m *Manager) serves(name string) bool {
	if !m.lacksStoreFor(name) {
		return true
	}
	if !m.tieredLogged[name] {
		m.tieredLogged[name] = true
		m.log.Error("A topic has tiered storage (remote.storage.enable=true), but this broker has no remote storage, so it does not serve or copy the topic and leaves its files unchanged: "+
			"set gregor.remote.storage.url, move the replicas to other brokers, or give up the remote records with remote.storage.enable=false,remote.log.delete.on.disable=true",
			zap.String("topic", name))
	}
	return false
}

// tieredStepsAside reports whether a replica of a tiered topic must be reported as offline, in the same way as a replica
// on a full disk. Another member of the ISR then leads, and does not wait for this replica.
func tieredStepsAside(reg *image.Partition, self ids.NodeID) bool {
	dir, _ := reg.DirectoryOf(self)
	return dir == ids.FullDir || len(reg.ISR) > 1 && slices.Contains(reg.ISR, self)
}

// AsServed returns the topic as clients must see it. A partition of a tiered topic has no leader if the metadata
// names this broker as its leader.
func (m *Manager) AsServed(t *image.Topic) *image.Topic {
	if !m.lacksStoreFor(t.Name) {
		return t
	}
	served := *t
	served.Partitions = slices.Clone(t.Partitions)
	for i, p := range served.Partitions {
		if p.Leader == m.opts.Node {
			leaderless := *p
			leaderless.Leader = ids.NoNode
			served.Partitions[i] = &leaderless
		}
	}
	return &served
}
