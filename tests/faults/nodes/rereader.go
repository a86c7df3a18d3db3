package nodes

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/history"
	"github.com/gregorbroker/gregor/tests/rig/load"
)

// rereader reads the old records of a stream. It ends with the writers.
type rereader struct {
	*stream
	committed bool
	reads     []rangeRead // only if committed; guarded by stream.mu
}

// rangeRead is what a client has got for the offsets in [from, to).
type rangeRead struct {
	by        string
	partition int32
	from, to  int64
	records   []history.Record
}

func (s *stream) newRereader(committed bool) *rereader {
	return &rereader{stream: s, committed: committed}
}

// reread starts both ways to read a stream that keeps all its records.
func (s *stream) reread(committed bool) *rereader {
	rr := s.newRereader(committed)
	rr.sample()
	done := s.r.watch(&progress{name: "reading all of " + s.topic, controller: true, store: true})
	s.r.write(func(ctx context.Context) {
		for ; ctx.Err() == nil; s.r.rest(ctx, max(s.r.timeout/2, min(time.Since(s.r.begin)/20, stallLimit/3))) {
			if begun := s.r.now(); rr.readAll(ctx, begun) {
				done.mark(begun)
			}
		}
	})
	return rr
}

// readAll reads each partition with a new consumer, from its start to a record that was sent after `begun`.
func (rr *rereader) readAll(ctx context.Context, begun int64) bool {
	const who = "a new consumer"
	level := kgo.ReadUncommitted()
	if rr.committed {
		level = kgo.ReadCommitted()
	}
	cl := rr.r.newClient(rr.fromStart(kgo.FetchIsolationLevel(level))...)
	defer cl.Close()
	next, complete := map[int32]int64{}, map[int32]bool{}
	for len(complete) < len(rr.parts) && ctx.Err() == nil {
		fetches := cl.PollFetches(ctx)
		fetches.EachError(func(topic string, p int32, err error) {
			rr.r.unexpected(fmt.Sprintf("%s of %s-%d", who, topic, p), err)
		})
		fetches.EachPartition(func(p kgo.FetchTopicPartition) {
			read := rangeRead{by: who, partition: p.Partition, from: next[p.Partition]}
			for _, record := range p.Records {
				read.records, read.to = append(read.records, load.Seen(record)), record.Offset+1
				if next[p.Partition] = read.to; rr.r.at(record.Timestamp) > begun {
					complete[p.Partition] = true
				}
			}
			if len(p.Records) > 0 {
				rr.add(read)
			}
		})
	}
	return ctx.Err() == nil
}

// sample fetches from random offsets of random brokers, also of followers. Reads so begin and end inside of segments and
// transactions, and on both sides of the local start.
func (rr *rereader) sample() {
	rr.r.write(func(ctx context.Context) {
		cl, rnd := rr.r.newClient(), random(rr.r.seed, "samples of "+rr.topic)
		defer cl.Close()
		var id [16]byte
		rr.r.every(ctx, 50*time.Millisecond, func(ctx context.Context) {
			if id == [16]byte{} {
				if topics, err := rr.r.metadata(ctx, 0, rr.topic); err == nil {
					id = topics[0].TopicID
				}
				return
			}
			part := kmsg.NewFetchRequestTopicPartition()
			part.Partition, part.PartitionMaxBytes = rnd.Int32N(int32(len(rr.parts))), int32(logUniform(rnd, 1, 64<<10))
			rr.edit(part.Partition, func(h *history.Partition) {
				if n := len(h.Sends); n > 0 { // recent records are more often chosen; one without an answer has offset 0
					part.FetchOffset = h.Sends[n-logUniform(rnd, 1, n)].Offset
				}
			})
			req := kmsg.NewPtrFetchRequest()
			req.Topics = []kmsg.FetchRequestTopic{{Topic: rr.topic, TopicID: id, Partitions: []kmsg.FetchRequestTopicPartition{part}}}
			if req.MaxBytes, req.SessionEpoch = 1<<20, -1; rr.committed {
				req.IsolationLevel = 1
			}
			log := &history.Log{}
			read := replicaReader{stream: rr.stream, client: cl, broker: 1 + rnd.IntN(rr.r.size[brokers]), committed: rr.committed,
				logs: map[int32]*history.Log{part.Partition: log}, next: map[int32]int64{part.Partition: part.FetchOffset}}
			if read.fetch(ctx, req) == nil {
				rr.add(rangeRead{fmt.Sprint("a fetch from broker ", read.broker), part.Partition, part.FetchOffset, read.next[part.Partition], log.Records})
			}
		})
	})
}

// add keeps a read for the judgement. Without transactions, each offset has a record.
func (rr *rereader) add(read rangeRead) {
	rr.edit(read.partition, func(h *history.Partition) {
		if rr.committed {
			rr.reads = append(rr.reads, read)
			return
		}
		first := read.to - int64(len(read.records))
		// A new leader may not know yet that its predecessor has deleted segments.
		deleted := slices.ContainsFunc(h.Deletions, func(d history.Deletion) bool { return d.Before >= first })
		if first != read.from && !deleted {
			rr.r.violate("remote-skip: %s: %s has got %d records for the offsets from %d to %d", h.Name, read.by, len(read.records), read.from, read.to)
		}
		h.Polls = append(h.Polls, history.Poll{Consumer: rr.r.ids.Add(1), Completed: rr.r.now(), Records: read.records})
	})
}

// compare checks that each read has got exactly the committed records of its offsets.
func (rr *rereader) compare(committed [][]history.Log) {
	for _, read := range rr.reads {
		want := slices.DeleteFunc(slices.Clone(committed[read.partition][0].Records), func(r history.Record) bool { return r.Offset < read.from || r.Offset >= read.to })
		if !slices.Equal(read.records, want) {
			rr.r.violate("wrong-committed-read: %s: for the offsets from %d to %d, %s has got %v, and committed are %v",
				rr.parts[read.partition].Name, read.from, read.to, read.by, offsetsOf(read.records), offsetsOf(want))
		}
	}
}

func offsetsOf(records []history.Record) (offsets []int64) {
	for _, r := range records {
		offsets = append(offsets, r.Offset)
	}
	return offsets
}
