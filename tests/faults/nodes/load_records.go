package nodes

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/history"
	"github.com/gregorbroker/gregor/tests/rig/load"
)

// wideTopic has the partitions and the records of the plan's sizes.
const wideTopic = "records"

// startRecords writes to wideTopic with every guarantee, reads it, and looks up its offsets.
func startRecords(r *run) (func() error, error) {
	s, err := r.newStreamOf(wideTopic, r.size[partitions], r.size[recordBytes])
	if err != nil {
		return nil, err
	}
	for i, g := range []load.Guarantee{load.Idempotent, load.AcksAll, load.AcksOne, load.Idempotent}[:min(r.size[clients], 4, 1+2000/r.size[partitions])] {
		s.newProducer(fmt.Sprint(i), g).produce(4 >> r.size[virtual])
	}
	s.follow()
	s.lookUp()
	return nil, nil
}

// lookUp asks every broker for offsets, also brokers that are not the leader: a deposed leader must not answer.
func (s *stream) lookUp() {
	for id := 1; id <= s.r.size[brokers]; id++ {
		s.r.write(func(ctx context.Context) {
			cl := s.r.newClient(kgo.SeedBrokers(s.r.cluster.Addresses(id).Client)) // a client forgets a fenced broker, unless it is a seed
			defer cl.Close()
			rnd := random(s.r.seed, fmt.Sprint("lookups", id))
			s.r.every(ctx, 100*time.Millisecond, func(ctx context.Context) {
				l := history.Lookup{Kind: history.LookupKind(rnd.IntN(3)), Invoked: s.r.now()}
				span := int64(2000) // ms
				if s.tiered {
					span += l.Invoked / 1000
				}
				l.Timestamp = []int64{history.Latest: -1, history.Earliest: -2, history.ByTime: time.Now().UnixMilli() - rnd.Int64N(span)}[l.Kind]
				req, t := kmsg.NewPtrListOffsetsRequest(), kmsg.ListOffsetsRequestTopic{Topic: s.topic}
				for i, first := 0, rnd.IntN(len(s.parts)); i < min(len(s.parts), 8); i++ {
					t.Partitions = append(t.Partitions, kmsg.ListOffsetsRequestTopicPartition{Partition: int32((first + i) % len(s.parts)), CurrentLeaderEpoch: -1, Timestamp: l.Timestamp})
				}
				req.Topics = append(req.Topics, t)
				resp, err := req.RequestWith(ctx, cl.SeedBrokers()[0])
				if l.Completed = s.r.now(); err != nil {
					return
				}
				for _, p := range resp.Topics[0].Partitions {
					if l.Offset = p.Offset; p.ErrorCode == 0 {
						s.edit(p.Partition, func(h *history.Partition) { h.Lookups = append(h.Lookups, l) })
					}
				}
			})
		})
	}
}
