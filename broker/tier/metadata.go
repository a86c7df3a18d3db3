package tier

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/broker/coord"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/storage/remote/catalog"
)

// metadata is what this broker knows of __remote_log_metadata. Its methods must be called with mu, unless they wait.
type metadata struct {
	*env
	requests, fetches *coord.Leaders
	firstRead         func() // is called with mu when a shard was read to its end for the first time

	topic    *image.Topic // nil while it does not exist
	shards   []*shard     // by partition; nil for those that this broker does not need
	readers  map[ids.NodeID]*reader
	snapshot snapshot
}

func newMetadata(e *env, firstRead func()) *metadata {
	return &metadata{
		env:       e,
		requests:  coord.NewLeaders(e.o.Dial, e.o.Image),
		fetches:   coord.NewLeaders(e.o.Dial, e.o.Image),
		firstRead: firstRead,
		readers:   map[ids.NodeID]*reader{},
		snapshot:  snapshot{env: e},
	}
}

// close ends the connections. It is called without mu.
func (md *metadata) close() {
	md.requests.Close()
	md.fetches.Close()
}

const (
	requestTimeout = 30 * time.Second
	// Pauses after a request to a leader has failed. The first is short, because a broker names a leader before that one serves.
	firstPause, longestPause = 5 * time.Millisecond, time.Second
	// reportAfter is longer than an election.
	reportAfter = 15 * time.Second
)

var errDropped = fmt.Errorf("%w was deleted", errMetadata)

// follow takes the leaders of the metadata topic from an image.
func (md *metadata) follow(t *image.Topic) {
	if t == md.topic {
		return
	}
	if old := md.topic; old != nil && (t == nil || t.ID != old.ID || len(t.Partitions) != len(old.Partitions)) {
		md.o.Logger.Error("The topic " + ids.RemoteMetadataTopic + " was deleted or its " +
			"partition count was increased, so the " +
			"segments in remote storage are no longer known. Their objects are kept: recover them with gregor restore")
		md.dropShards()
	}
	md.topic = t
	if t == nil {
		return
	}
	if md.shards == nil {
		md.shards = make([]*shard, len(t.Partitions))
	}
	for i, p := range t.Partitions {
		if md.shards[i] != nil {
			md.shards[i].setLeader(p)
		} else if p.Leader == md.o.Node { // this broker purges the deleted topics of the shard
			md.shardAt(int32(i)).askBarrier()
		}
	}
}

func (md *metadata) dropShards() {
	for _, s := range md.shards {
		if s == nil {
			continue
		}
		for t := range s.tasks {
			t.role.end()
			t.shard, t.reads.readable = nil, false
		}
		s.dropped = true
		s.notify()
		s.outcome.report(nil)
	}
	md.shards = nil
}

// shardOf returns the shard with the records of a partition, or nil while there is no metadata topic.
func (md *metadata) shardOf(p ids.TopicIDPartition) *shard {
	if md.topic == nil {
		return nil
	}
	return md.shardAt(catalog.MetadataPartition(p, len(md.shards)))
}

func (md *metadata) shardAt(i int32) *shard {
	if md.shards[i] == nil {
		tp := ids.TopicPartition{Topic: ids.RemoteMetadataTopic, Partition: i}
		md.shards[i] = &shard{
			env:      md.env,
			metadata: md,
			topic:    md.topic.ID,
			tp:       tp,
			catalog:  md.snapshot.catalog(md.topic.ID, i),
			leader:   ids.LeaderAndEpoch{Leader: ids.NoNode},
			tasks:    map[*task]struct{}{},
			changed:  make(chan struct{}),
			outcome:  outcome{activity: &md.health.metadata, partition: tp},
		}
		md.shards[i].setLeader(md.topic.Partitions[i])
	}
	return md.shards[i]
}

// listOffset asks for an end of a partition. A new leader refuses to name the latest offset while that may be
// below its predecessor's.
func (md *metadata) listOffset(tp ids.TopicPartition, leader ids.LeaderAndEpoch, which int64) (ids.Offset, error) {
	if leader.Leader == ids.NoNode {
		return 0, kerr.LeaderNotAvailable
	}
	r := logread.Reader{Send: func(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
		return md.requests.DoWhileLeader(ctx, leader.Leader, tp, requestTimeout, req)
	}}
	at := logread.Position{Topic: tp.Topic, Partition: tp.Partition, LeaderEpoch: int32(leader.Epoch)}
	found := r.List(md.ctx, []logread.Position{at}, which)[0]
	return ids.Offset(found.Offsets[0]), found.Err
}

// reportFailures reports the shards that have not been read for a long time.
func (md *metadata) reportFailures() {
	for _, s := range md.shards {
		if s == nil {
			continue
		}
		if s.leader.Leader == ids.NoNode {
			s.fail(kerr.LeaderNotAvailable)
		}
		var err error
		fetchesFail := s.failures > 0 && time.Since(s.failingSince) > reportAfter
		barrierFails := s.reached < s.asked && time.Since(s.waitingSince) > reportAfter && s.lastErr != nil
		if fetchesFail || barrierFails {
			err = fmt.Errorf("%w-%d: %w", errMetadata, s.tp.Partition, s.lastErr)
		}
		s.outcome.report(err)
	}
}

// readAll waits until this broker has read all shards to their ends.
func (md *metadata) readAll(ctx context.Context) error {
	barriers := map[*shard]int64{}
	md.mu.Lock()
	for i := range md.shards {
		s := md.shardAt(int32(i))
		barriers[s] = s.askBarrier()
	}
	md.mu.Unlock()
	for s, barrier := range barriers {
		if err := s.await(ctx, func() bool { return s.reached >= barrier }); err != nil {
			return err
		}
	}
	return nil
}
