package coord

import (
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/groupcoord/deliverycoord"
	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/ids"
	"go.uber.org/zap"
)

// ShareStates is the share-state coordinator of this broker, together with a client for the
// share-state coordinators of all brokers.
type ShareStates struct {
	*deliverycoord.Service
	// Persister sends each request to the coordinator of the request's key, on this or another broker.
	// Service is the coordinator on this broker.
	Persister *SharePersister

	lateResets, lateWrites *lateRequests[deliverystate.Key]
}

// ShareOptions are the dependencies of NewShareStates.
type ShareOptions struct {
	Broker
	Dial DialPeer // connects to other brokers
	// CreateTopic starts to create __share_group_state.
	CreateTopic func()
	Logger      *zap.Logger
}

// NewShareStates returns the share-state coordinator and registers it with the replicas. It must be
// called before the first Apply of the replicas.
func NewShareStates(o ShareOptions) *ShareStates {
	s := &ShareStates{lateResets: newLateRequests[deliverystate.Key](o.Replicas), lateWrites: newLateRequests[deliverystate.Key](o.Replicas)}
	s.Service = deliverycoord.New(deliverycoord.Options{
		Config: shareConfig(o.Config()),
		Log:    shareLog{&log{o.Replicas, ids.ShareStateTopic}},
		Clock:  runtime.SystemClock{Wall: o.Now},
		Logger: o.Logger,
		StatePartitions: func() int32 {
			return topics{o.Image}.Partitions(ids.ShareStateTopic)
		},
		TopicPartitions: topics{o.Image}.keptPartitions,
		LeaderEpoch:     topics{o.Image}.leaderEpochOf,
		Transactional:   o.transactional,
		LettersWait:     func(keys []deliverystate.Key) { s.Persister.remindLeaders(keys) },
	})
	s.Persister = newSharePersister(o, s.For(conn.Arrival{}))
	o.Replicas.OnLeadership(ids.ShareStateTopic, func(partition int32, leader bool, epoch ids.LeaderEpoch) {
		if leader {
			s.Lead(partition, epoch)
		} else {
			s.Resign(partition, epoch)
		}
	})
	o.Replicas.OnHighWatermark(ids.ShareStateTopic, s.Committed)
	return s
}

// Apply implements image.Publisher. Call it after the replicas' Apply.
func (s *ShareStates) Apply(d *image.Delta, img *image.Image) {
	if t := d.Topics(); t != nil && len(t.Deleted) > 0 || len(d.Purged(img)) > 0 {
		s.TopicsDeleted()
	}
}

// Close ends the coordinator and its connections.
func (s *ShareStates) Close() {
	s.Persister.close()
	s.Service.Close()
}

func shareConfig(v *configs.Values) deliverycoord.Config {
	return deliverycoord.Config{
		UpdatesPerSnapshot: v.Int(prop.ShareCoordinatorSnapshotUpdateRecordsPerSnapshot),
		ColdInterval:       int64(v.Int(prop.ShareCoordinatorColdPartitionSnapshotIntervalMs)),
		PruneInterval:      int64(v.Int(prop.ShareCoordinatorStateTopicPruneIntervalMs)),
		WriteTimeout:       int64(v.Int(prop.ShareCoordinatorWriteTimeoutMs)),
		LoadBufferBytes:    v.Int(prop.ShareCoordinatorLoadBufferSize),
		Codec:              v.Int(prop.ShareCoordinatorStateTopicCompressionCodec),
	}
}

// shareLog implements deliverycoord.Log for __share_group_state.
type shareLog struct{ *log }

// DeleteRecords implements deliverycoord.Log.
func (l shareLog) DeleteRecords(partition int32, before ids.Offset) error {
	p, err := l.replicas.Get(l.tp(partition))
	if err == nil {
		_, err = p.DeleteRecords(before, nil)
	}
	return kafkaError(err)
}

func (x topics) leaderEpochOf(k deliverystate.Key) ids.LeaderEpoch {
	name, _ := x.NameOf(k.TopicID)
	return x.LeaderEpoch(ids.TopicPartition{Topic: name, Partition: k.Partition})
}

// keptPartitions returns the number of partitions of a topic that exists or can return. Share groups keep their states for both.
func (x topics) keptPartitions(id ids.TopicID) int32 {
	img := x.image()
	if t := img.Topics.ByID(id); t != nil {
		return int32(len(t.Partitions))
	}
	if t := img.Deleted(id); t != nil {
		return int32(t.Partitions)
	}
	return 0
}
