package nodes

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/history"
	"github.com/gregorbroker/gregor/tests/rig/load"
)

// judgeStreams reads every replica of every stream, and checks the histories of the partitions.
func (r *run) judgeStreams() error {
	r.say("the replicas are read")
	for _, s := range r.streams {
		logs, err := s.readReplicas(false)
		if err != nil {
			return err
		}
		for i := range s.parts {
			s.edit(int32(i), func(p *history.Partition) {
				r.Records += int64(len(p.Sends))
				if p.Logs, p.TailMayBeLost = logs[i], r.tailsLost; !s.dropsAborted {
					r.report(p.Check())
				}
			})
		}
		if err := s.checkSearches(logs); err != nil {
			return err
		}
		if r.tailsLost {
			if err := s.acceptsRecords(); err != nil {
				return err
			}
		}
	}
	return nil
}

// acceptsRecords writes to each partition with a new client.
func (s *stream) acceptsRecords() error {
	cl := s.r.newClient(kgo.WithContext(context.Background()), kgo.DisableIdempotentWrite())
	defer cl.Close()
	answers := make(chan error, len(s.parts))
	for p := range s.parts {
		cl.Produce(context.Background(), &kgo.Record{Topic: s.topic, Partition: int32(p), Key: []byte("key")}, func(_ *kgo.Record, err error) { answers <- err })
	}
	err := s.r.await("new records in "+s.topic, func(context.Context) (int, error) {
		if left := len(s.parts) - len(answers); left > 0 {
			return left, fmt.Errorf("%d partitions do not answer", left)
		}
		return 0, nil
	})
	for len(answers) > 0 && err == nil {
		err = <-answers
	}
	return err
}

// bounds returns the start and end offsets of the partitions. If committed is set, it waits until no transaction is open.
func (s *stream) bounds(committed bool) (starts, ends kadm.ListedOffsets, err error) {
	err = s.r.retry("the offsets of "+s.topic, func(ctx context.Context) error {
		var errs [2]error
		starts, errs[0] = s.r.admin.ListStartOffsets(ctx, s.topic)
		stable, err := s.r.admin.ListCommittedOffsets(ctx, s.topic)
		ends, errs[1] = s.r.admin.ListEndOffsets(ctx, s.topic)
		if err := errors.Join(err, errs[0], errs[1], starts.Error(), stable.Error(), ends.Error()); err != nil {
			return err
		}
		for p := range int32(len(s.parts)) {
			end, ok := ends.Lookup(s.topic, p)
			if at, _ := stable.Lookup(s.topic, p); !ok || committed && at.Offset < end.Offset {
				return fmt.Errorf("hung-txn: partition %d is stable up to %d and ends at %d", p, at.Offset, end.Offset)
			}
		}
		return nil
	})
	return starts, ends, err
}

// freeze ends the compaction of a topic. A reader that is slower than the cleaner may miss a tombstone, as in Kafka.
func (s *stream) freeze() error {
	return s.r.retry("the end of the compaction of "+s.topic, func(ctx context.Context) error {
		altered, err := s.r.admin.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: "cleanup.policy", Value: kadm.StringPtr("delete")}}, s.topic)
		for _, a := range altered {
			err = errors.Join(err, a.Err)
		}
		return err
	})
}

// readReplicas returns the records of each replica of each partition, as a consumer in the replica's rack gets them. The
// writers must have ended.
func (s *stream) readReplicas(committed bool) (logs [][]history.Log, err error) {
	if s.parts[0].Compacted {
		if err := s.freeze(); err != nil {
			return nil, err
		}
	}
	starts, ends, err := s.bounds(committed)
	if err != nil {
		return nil, err
	}
	var topics []kmsg.MetadataResponseTopic
	if err := s.r.retry("the replicas of "+s.topic, func(ctx context.Context) (err error) {
		topics, err = s.r.metadata(ctx, 0, s.topic)
		return err
	}); err != nil {
		return nil, err
	}
	logs = make([][]history.Log, len(s.parts))
	for id := 1; id <= s.r.size[brokers]; id++ {
		read := replicaReader{stream: s, client: s.r.client, broker: id, id: topics[0].TopicID, committed: committed, logs: map[int32]*history.Log{}, next: map[int32]int64{}}
		for _, p := range topics[0].Partitions {
			if slices.Contains(p.Replicas, int32(id)) {
				start, _ := starts.Lookup(s.topic, p.Partition)
				end, _ := ends.Lookup(s.topic, p.Partition)
				// A client cannot know where the active segment begins.
				read.logs[p.Partition] = &history.Log{Replica: int32(id), Start: start.Offset, End: end.Offset, Active: math.MaxInt64}
				read.next[p.Partition] = start.Offset
			}
		}
		if err := s.r.await(fmt.Sprintf("the records of %s on broker %d", s.topic, id), read.more); err != nil {
			return nil, err
		}
		for p, log := range read.logs {
			logs[p] = append(logs[p], *log)
		}
	}
	return logs, nil
}

// replicaReader reads the replicas that one broker has of a topic.
type replicaReader struct {
	*stream
	client    *kgo.Client
	broker    int
	id        [16]byte
	committed bool
	logs      map[int32]*history.Log
	next      map[int32]int64
}

// more fetches until all logs are read or nothing arrives. It returns the number of offsets that are left.
func (r replicaReader) more(ctx context.Context) (left int, err error) {
	for before := math.MaxInt; ; before = left {
		req, t := kmsg.NewPtrFetchRequest(), kmsg.FetchRequestTopic{Topic: r.topic, TopicID: r.id}
		left = 0
		limit := r.partitionBytes()
		for p, next := range r.next {
			if end := r.logs[p].End; next < end {
				part := kmsg.NewFetchRequestTopicPartition()
				part.Partition, part.FetchOffset, part.PartitionMaxBytes = p, next, limit
				t.Partitions, left = append(t.Partitions, part), left+int(end-next)
			}
		}
		if left == 0 {
			return 0, nil
		} else if p := t.Partitions[0]; left == before {
			return left, errors.Join(err, fmt.Errorf("partition %d ends at %d, and this replica at %d", p.Partition, r.logs[p.Partition].End, p.FetchOffset))
		}
		if req.Topics, req.MaxBytes, req.SessionEpoch = append(req.Topics, t), 8<<20, -1; r.committed {
			req.IsolationLevel = 1
		}
		err = r.fetch(ctx, req)
	}
}

// partitionBytes returns how much to ask of each partition. The first response has a small part of every log, so it has as
// many parts as a response can have.
func (r replicaReader) partitionBytes() int32 {
	for p, next := range r.next {
		if next > r.logs[p].Start {
			return 1 << 20
		}
	}
	return 256
}

func (r replicaReader) fetch(ctx context.Context, req *kmsg.FetchRequest) error {
	resp, err := req.RequestWith(ctx, r.client.Broker(r.broker))
	if err != nil {
		return err
	}
	err = kerr.ErrorForCode(resp.ErrorCode)
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			o := kgo.ProcessFetchPartitionOpts{Offset: r.next[p.Partition], Topic: r.topic, Partition: p.Partition}
			if r.committed {
				o.IsolationLevel = kgo.ReadCommitted()
			}
			got, next := kgo.ProcessFetchPartition(o, &p, kgo.DefaultDecompressor(), nil)
			if errors.Is(got.Err, kerr.OffsetOutOfRange) && r.lacksUndeletedStart(p.Partition) {
				err = fmt.Errorf("unrequested-deletion: partition %d starts at %d, and this replica lacks that offset", p.Partition, o.Offset)
				continue
			}
			if got.Err != nil {
				err = fmt.Errorf("partition %d at offset %d: %w", p.Partition, o.Offset, got.Err)
				continue
			}
			log := r.logs[p.Partition]
			for _, record := range got.Records {
				log.Records = append(log.Records, load.Seen(record))
			}
			r.next[p.Partition] = next
		}
	}
	return err
}

// lacksUndeletedStart reports, after OFFSET_OUT_OF_RANGE, whether the fetch was for the leader's log start, and no deletion in the
// history covers that offset.
func (r replicaReader) lacksUndeletedStart(partition int32) (lacks bool) {
	start := r.logs[partition].Start
	r.edit(partition, func(h *history.Partition) {
		requested := slices.ContainsFunc(h.Deletions, func(d history.Deletion) bool { return d.Before > start })
		lacks = r.next[partition] == start && !requested
	})
	return lacks
}
