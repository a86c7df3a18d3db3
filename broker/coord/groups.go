// Package coord connects the coordinators to the broker. The coordinators need interfaces such as
// groupcoord.Log. This package implements them, and uses the replicas and the metadata image for this.
// It also reports leadership changes, commits and deleted topics to the coordinators.
//
//	replica.OnLeadership ─▶ Service.Lead / Resign
//	replica.OnHighWatermark ─▶ Service.Committed
//	image delta ─▶ Service.TopicsDeleted, SettleKeptOffsets
//
// Invariant: topics are looked up in the current image each time; nothing is cached here.
package coord

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/gregorbroker/gregor/broker/backlog"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/groupcoord"
	"github.com/gregorbroker/gregor/groupcoord/claims"
	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/ids"
	"go.uber.org/zap"
)

// Groups is the group coordinator of this broker.
type Groups struct {
	*groupcoord.Service
	peers  *peers
	ends   *logEnds
	starts *logStarts
	policy func(group string) groupcoord.Policy

	servesStreams func() bool
}

// GroupOptions are the dependencies of NewGroups.
type GroupOptions struct {
	Broker
	States deliverystate.GroupPersister // reaches the coordinators of share state
	Claims claims.Send                  // reaches the leaders of share partitions
	Dial   DialPeer                     // connects to other brokers
	Logger *zap.Logger
}

// NewGroups returns the group coordinator and registers it with the replicas. It must be called before
// the first Apply of the replicas.
func NewGroups(o GroupOptions) *Groups {
	replicas, broker := o.Replicas, o.Config()
	configured := consumerProtocolConfigured(broker)
	streams := streamsOptions(o.Config, o.Image)
	g := &Groups{peers: newPeers(o.Dial), servesStreams: streams.Enabled}
	g.ends = &logEnds{Broker: o.Broker, peers: g.peers, counter: backlog.NewCounter(replicas), times: backlog.NewRecordTimes(replicas)}
	g.starts, g.policy = &logStarts{ends: g.ends}, o.policy
	timeout := time.Duration(broker.Int(prop.RequestTimeoutMs)) * time.Millisecond
	g.Service = groupcoord.New(groupcoord.Options{
		Config:   GroupConfig(broker),
		Settings: settings{o.Config, o.Image, consumerSettings}.of,
		Log:      &log{replicas, ids.OffsetsTopic},
		Topics:   topics{o.Image},
		Image:    func() modern.Image { return metadataImage{o.Image()} },
		ConsumerProtocol: func() bool {
			return configured && o.Image().Features.Level(image.GroupVersionFeature) >= 1
		},
		Share: groupcoord.ShareOptions{
			Partitions:    topics{o.Image}.keptPartitions,
			Enabled:       func() bool { return o.Image().Features.Level(image.ShareVersionFeature) >= 1 },
			Settings:      shareGroups{Broker: o.Broker}.coordinatorSettings,
			IsQueue:       func(group string) bool { return configs.IsQueue(shareGroups{Broker: o.Broker}.own(group)) },
			States:        o.States,
			Transactional: o.transactional,
			Leaders:       o.Claims,
		},
		LogEnds: func(list []deliverystate.Backlog, done func([]groupcoord.LogEnd)) {
			go func() { done(g.LogEnds(list, timeout)) }()
		},
		LogStarts: func(list []ids.TopicPartition, done func(map[ids.TopicPartition]ids.Offset)) {
			go func() { done(g.starts.known(list)) }()
		},
		Policy:  g.policy,
		Streams: streams,
		Clock:   runtime.SystemClock{Wall: o.Now, Expiry: o.ExpiryTime},
		Logger:  o.Logger,
		Tables:  o.Tables,
		NewUUID: randomUUID,
	})
	replicas.OnLeadership(ids.OffsetsTopic, func(partition int32, leader bool, epoch ids.LeaderEpoch) {
		if leader {
			g.Lead(partition, epoch)
		} else {
			g.Resign(partition, epoch)
		}
	})
	replicas.OnHighWatermark(ids.OffsetsTopic, g.Committed)
	return g
}

// policy returns the settings of a group. Its own values replace those of the broker.
func (b Broker) policy(group string) groupcoord.Policy {
	own, broker := shareGroups{Broker: b}.own(group), b.Config()
	start := cmp.Or(strings.TrimSpace(own[prop.GregorGroupStartPolicy.Name()]), broker.String(prop.GregorGroupStartPolicy))
	retention := setting{groupKey: prop.GregorOffsetsRetentionMaxMinutes, broker: prop.GregorOffsetsRetentionMaxMinutes}
	return groupcoord.Policy{StartsLikeKafka: start == "kafka", MaxRetentionMs: int64(retention.of(own, broker)) * 60_000}
}

// LogEnds asks the leaders of partitions for their log ends, and for the records in the backlogs of share groups.
// It waits for no leader longer than the timeout.
func (g *Groups) LogEnds(list []deliverystate.Backlog, timeout time.Duration) []groupcoord.LogEnd {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	return g.ends.lookUp(ForMeasuring(ctx), list)
}

// Close ends the coordinator and its connections.
func (g *Groups) Close() {
	g.peers.close()
	g.Service.Close()
}

// consumerProtocolConfigured reports whether the configuration enables the consumer
// protocol (KIP-848).
func consumerProtocolConfigured(broker *configs.Values) bool {
	return slices.Contains(broker.List(prop.GroupCoordinatorRebalanceProtocols), "consumer")
}

// Apply implements image.Publisher. Call it after the replicas' Apply.
func (g *Groups) Apply(d *image.Delta, img *image.Image) {
	if settingsChanged(d.Configs()) {
		g.SettingsChanged()
		for _, c := range d.Configs().Changed {
			if c.Resource.Type == image.GroupResource {
				g.OwnSettingsChanged(c.Resource.Name)
			}
		}
	}
	if racksChanged(d.Cluster()) {
		g.TopicsChanged(slices.Collect(metadataImage{img}.Names), false)
	}
	var gone []groupcoord.DeletedTopic
	settle := map[ids.TopicID]bool{}
	for _, t := range d.Purged(img) {
		gone = append(gone, groupcoord.DeletedTopic{Name: t.Name, ID: t.ID, Purged: true})
	}
	if changed := d.Topics(); changed != nil {
		if names, created := topicsChanged(changed); len(names) > 0 {
			g.TopicsChanged(names, created)
		}
		for _, t := range changed.Deleted {
			g.starts.forget(t)
			gone = append(gone, groupcoord.DeletedTopic{Name: t.Name, ID: t.ID, CanReturn: img.Deleted(t.ID) != nil || img.Returned(t.ID) != nil})
		}
		for _, c := range changed.Changed {
			if c.Old == nil && (d.IsSnapshot() || img.Returned(c.New.ID) != nil) { // a snapshot may be from before the deletion
				settle[c.New.ID] = true
			}
		}
	}
	if len(gone) > 0 {
		g.TopicsDeleted(gone)
	}
	for _, t := range gone {
		settle[t.ID] = true
	}
	if len(settle) > 0 {
		g.SettleKeptOffsets(slices.Collect(maps.Keys(settle)))
	}
}

// GroupConfig returns the group coordinator's part of the broker configuration.
func GroupConfig(v *configs.Values) groupcoord.Config {
	c := groupcoord.DefaultConfig()
	c.OffsetsPartitions = v.Int(prop.OffsetsTopicNumPartitions)
	c.OffsetsCompression = v.Int(prop.OffsetsTopicCompressionCodec)
	c.OffsetMetadataMaxBytes = v.Int(prop.OffsetMetadataMaxBytes)
	c.OffsetsRetention = int64(v.Int(prop.OffsetsRetentionMinutes)) * 60_000
	c.OffsetsRetentionCheck = v.Long(prop.OffsetsRetentionCheckIntervalMs)
	c.OffsetsLoadBufferBytes = v.Int(prop.OffsetsLoadBufferSize)
	c.OffsetsCommitTimeout = v.Int(prop.OffsetsCommitTimeoutMs)
	c.BackgroundThreads = v.Int(prop.GroupCoordinatorBackgroundThreads)
	c.GroupMaxSize = v.Int(prop.GroupMaxSize)
	c.GroupMinSessionTimeout = v.Int(prop.GroupMinSessionTimeoutMs)
	c.GroupMaxSessionTimeout = v.Int(prop.GroupMaxSessionTimeoutMs)
	c.InitialRebalanceDelay = v.Int(prop.GroupInitialRebalanceDelayMs)
	consumerConfig(&c, v)
	streamsConfig(&c, v)
	return c
}

// topics implements groupcoord.Topics with the metadata image.
type topics struct{ image func() *image.Image }

// IDOf implements groupcoord.Topics.
func (t topics) IDOf(name string) (ids.TopicID, bool) {
	if x := t.image().Topics.ByName(name); x != nil {
		return x.ID, true
	}
	return ids.TopicID{}, false
}

// NameOf implements groupcoord.Topics.
func (t topics) NameOf(id ids.TopicID) (string, bool) {
	if x := t.image().Topics.ByID(id); x != nil {
		return x.Name, true
	}
	return "", false
}

// Partitions implements groupcoord.Topics.
func (t topics) Partitions(name string) int32 {
	if x := t.image().Topics.ByName(name); x != nil {
		return int32(len(x.Partitions))
	}
	return 0
}

// MirrorSource implements groupcoord.Topics.
func (t topics) MirrorSource(name string) string { return t.image().Configs.MirrorSource(name) }

// LeaderEpoch implements groupcoord.Topics.
func (t topics) LeaderEpoch(tp ids.TopicPartition) ids.LeaderEpoch {
	if p := t.image().Topics.Partition(tp); p != nil {
		return p.LeaderEpoch
	}
	return ids.NoEpoch
}

// FirstEpoch implements groupcoord.Topics.
func (t topics) FirstEpoch(tp ids.TopicPartition) ids.LeaderEpoch {
	topic := t.image().Topics.ByName(tp.Topic)
	if topic == nil || topic.Partition(tp.Partition) == nil {
		return 0
	}
	return min(topic.FirstEpoch, topic.Partition(tp.Partition).LeaderEpoch) // Apache Kafka's controller adds partitions at epoch 0
}

// Find implements groupcoord.Topics. It uses one image for both results, because the topic may return at any moment.
func (t topics) Find(id ids.TopicID) (name string, waits bool) {
	img := t.image()
	if x := img.Topics.ByID(id); x != nil {
		return x.Name, false
	}
	return "", img.Deleted(id) != nil
}

// Deleted implements groupcoord.Topics.
func (t topics) Deleted() (list []groupcoord.DeletedTopic) {
	img := t.image()
	for _, id := range img.DeletedIDs() {
		if x := img.Deleted(id); x != nil {
			list = append(list, groupcoord.DeletedTopic{Name: x.Name, ID: id, CanReturn: true})
		} else if x := img.Returned(id); x != nil && x.Name != img.Topics.ByID(id).Name {
			list = append(list, groupcoord.DeletedTopic{Name: x.Name, ID: id, CanReturn: true})
		}
	}
	return list
}

// randomUUID returns a random UUID (version 4) in text form.
func randomUUID() string {
	var u [16]byte
	if _, err := rand.Read(u[:]); err != nil {
		panic(err) // the system's random source never fails
	}
	u[6], u[8] = u[6]&0x0f|0x40, u[8]&0x3f|0x80
	return fmt.Sprintf("%x-%x-%x-%x-%x", u[:4], u[4:6], u[6:8], u[8:10], u[10:])
}
