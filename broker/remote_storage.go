package broker

import (
	"slices"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/broker/forward"
	"github.com/gregorbroker/gregor/broker/tier"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/remote"
	"github.com/gregorbroker/gregor/storage/remote/remoteconfig"
)

// openRemoteStorage leaves b.tier nil if the broker has no tiered storage.
func (b *Broker) openRemoteStorage() (err error) {
	if !b.o.Config.HasRemoteStore() {
		return nil
	}
	o := remoteconfig.Options(b.o.Config)
	o.Store, o.Slots = b.o.Store, b.o.Logs.Slots()
	if b.storage, err = remote.Open(o); err != nil {
		return err
	}
	log := b.o.Logger.Named(TierLogger)
	log.Info("Tiered storage is on", zap.Stringer("store", b.storage))
	topics := forward.NewTopicCreator(b.o.Links.Topics, func(string) configs.TopicSpec { return b.remoteMetadataSpec() },
		func() int { return b.Image().Cluster.Brokers() }, log)
	b.tier = tier.New(tier.Options{Node: b.o.ID, ClusterID: b.o.ClusterID, Storage: b.storage, Replicas: b.replicas,
		Image: b.Image, Applied: b.Applied, Config: b.config.Now, Controller: b.o.Links.Reports, Dial: b.dialCoordinator("tier"),
		FS: b.o.FS, Dirs: b.onlineDirs, Now: b.o.Now, ExpiryTime: b.o.ExpiryTime, Logger: log,
		CreateTopic: func(needed bool) {
			if needed || unfenced(b.Image()) >= int(forward.SpecOf(b.config.Now(), ids.RemoteMetadataTopic).ReplicationFactor) {
				topics.Create([]string{ids.RemoteMetadataTopic}, nil)
			}
		}})
	b.replicas.SetRemote(b.tier)
	return nil
}

// remoteMetadataSpec returns the settings of __remote_log_metadata. If no property names a replication factor, a cluster that
// is still a single node when it gets its first tiered topic has one replica.
func (b *Broker) remoteMetadataSpec() configs.TopicSpec {
	v, cluster := b.config.Now(), b.Image().Cluster
	_, set := v.RemoteMetadataSetting(configs.RemoteMetadataReplicas)
	if !set && !v.IsSet(prop.OffsetsTopicReplicationFactor) && cluster.Brokers() == 1 && cluster.Controllers() <= 1 &&
		slices.Contains(v.List(prop.ProcessRoles), "controller") {
		return v.RemoteMetadataSpec(1)
	}
	return forward.SpecOf(v, ids.RemoteMetadataTopic)
}

func unfenced(img *image.Image) (n int) {
	img.Cluster.EachBroker(func(b *image.Broker) bool {
		if !b.Fenced {
			n++
		}
		return true
	})
	return n
}

func (b *Broker) onlineDirs() (paths []string) {
	for _, d := range b.o.Logs.OnlineDirs() {
		paths = append(paths, d.Path)
	}
	return paths
}

func (b *Broker) stopRemoteStorage() {
	if b.tier != nil {
		b.UnlessHung(b.tier.Stop)
		b.storage.Close()
	}
}
