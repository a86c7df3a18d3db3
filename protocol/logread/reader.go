// Package logread reads partitions from their leader with single Fetch and ListOffsets requests. Unlike a consumer, it
// shows the error of each partition, and the offsets that have no record. Its callers find the leaders.
package logread

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// Start and End are the timestamps with which List asks for the ends of a log.
const Start, End = -2, -1

// LogEnd is End with the records that are not committed yet. It is not a timestamp of the protocol.
const LogEnd = math.MinInt64

// debuggingReplica is the replica id for which ListOffsets ignores the high watermark. Followers answer it too, so only
// the leader epoch in the request makes a former leader refuse.
const debuggingReplica = -2

// firstFetchByID is the first version of Fetch with topic ids, which Kafka 3.1 has added.
const firstFetchByID = 13

// Reader asks one broker. Its methods return a result for each position, in the same order.
type Reader struct {
	Send      func(context.Context, kmsg.Request) (kmsg.Response, error) // may change the version
	Committed bool                                                       // read_committed
	MaxBytes  int32                                                      // of a response; a broker exceeds it only for a single larger batch
	Wait      time.Duration                                              // for the first record
	// AllLetters makes a fetch fail at a dead letter whose job the client may not read. Each reader that makes a copy needs it.
	AllLetters bool
}

// Position is a place in a partition. A request may name a partition only once.
type Position struct {
	Topic                  string
	TopicID                [16]byte // zero in a cluster without topic ids
	Partition, LeaderEpoch int32
	Offset                 int64
	MaxBytes               int32
	LastEpoch              *int32 // of the batch before Offset; if it is set, a leader since Kafka 2.7 reports a log that diverges
}

func (r Reader) isolation() int8 {
	if r.Committed {
		return 1
	}
	return 0
}

// send returns an empty response with an error.
func send[R kmsg.Response](ctx context.Context, r Reader, req kmsg.Request) (R, error) {
	resp, err := r.Send(ctx, req)
	if typed, ok := resp.(R); ok && err == nil {
		return typed, nil
	}
	if err == nil || errors.Is(cmp.Or(ctx.Err(), err), context.DeadlineExceeded) {
		err = ErrNoAnswer
	}
	return req.ResponseKind().(R), err
}

// Fetch sends one request. Earlier positions get the room in the response first. throttle is the pause that a quota demands.
func (r Reader) Fetch(ctx context.Context, positions ...Position) (answers []Answer, throttle time.Duration) {
	req, topics, names := kmsg.NewPtrFetchRequest(), map[string]int{}, map[[16]byte]string{}
	req.Version, req.SessionEpoch, req.IsolationLevel = firstFetchByID, -1, r.isolation()
	req.MinBytes, req.MaxBytes, req.MaxWaitMillis = int32(min(r.Wait, 1)), r.MaxBytes, int32(r.Wait.Milliseconds())
	if r.AllLetters {
		extensions.AllLettersTag.Set(&req.UnknownTags)
	}
	for _, at := range positions {
		if at.TopicID == [16]byte{} {
			req.Version = firstFetchByID - 1
		}
		if _, ok := topics[at.Topic]; !ok {
			topics[at.Topic], names[at.TopicID] = len(req.Topics), at.Topic
			req.Topics = append(req.Topics, kmsg.FetchRequestTopic{Topic: at.Topic, TopicID: at.TopicID})
		}
		p, t := kmsg.NewFetchRequestTopicPartition(), &req.Topics[topics[at.Topic]]
		p.Partition, p.CurrentLeaderEpoch, p.FetchOffset, p.PartitionMaxBytes = at.Partition, at.LeaderEpoch, at.Offset, at.MaxBytes
		p.LastFetchedEpoch = *cmp.Or(at.LastEpoch, &p.LastFetchedEpoch)
		t.Partitions = append(t.Partitions, p)
	}
	resp, err := send[*kmsg.FetchResponse](ctx, r, req)
	found, missing := make(map[ids.TopicPartition]*kmsg.FetchResponseTopicPartition, len(positions)), ErrNoAnswer
	if resp.ThrottleMillis > 0 {
		missing = ErrThrottled
	}
	for _, t := range resp.Topics {
		name := cmp.Or(t.Topic, names[t.TopicID])
		for i := range t.Partitions {
			found[ids.TopicPartition{Topic: name, Partition: t.Partitions[i].Partition}] = &t.Partitions[i]
		}
	}
	err = cmp.Or(err, kerr.ErrorForCode(resp.ErrorCode))
	answers = make([]Answer, len(positions))
	for i, at := range positions {
		a := &answers[i]
		a.From, a.ByName, a.committed, a.Err = at, req.Version < firstFetchByID, r.Committed, cmp.Or(err, missing)
		if p := found[ids.TopicPartition{Topic: at.Topic, Partition: at.Partition}]; p != nil {
			a.FetchResponseTopicPartition, a.Err = *p, cmp.Or(err, kerr.ErrorForCode(p.ErrorCode))
			if r.AllLetters && p.ErrorCode == kerr.TopicAuthorizationFailed.Code && p.HighWatermark > 0 { // a denied topic has no offsets
				// The code's own text would make a command advise permissions on this topic.
				a.Err = fmt.Errorf("%s: a copy of dead letters also needs READ on the topics of their jobs%.0w", kerr.TopicAuthorizationFailed.Message, a.Err)
			}
		}
	}
	return answers, time.Duration(resp.ThrottleMillis) * time.Millisecond
}

// Listed has an offset for each timestamp, which is valid unless Err is set. It is -1 if no record is that late.
type Listed struct {
	Offsets []int64
	Err     error
}

// List sends one request for each timestamp, which is Start, End, LogEnd, or in ms since 1970.
func (r Reader) List(ctx context.Context, positions []Position, timestamps ...int64) []Listed {
	out := make([]Listed, len(positions))
	for n, ms := range timestamps {
		req, topics, open := kmsg.NewPtrListOffsetsRequest(), map[string]int{}, map[ids.TopicPartition]*Listed{}
		req.Version, req.IsolationLevel = 7, r.isolation()
		if ms == LogEnd {
			req.ReplicaID, ms = debuggingReplica, End
		}
		for i, at := range positions {
			if out[i].Offsets = append(out[i].Offsets, -1); out[i].Err != nil {
				continue
			}
			if _, ok := topics[at.Topic]; !ok {
				topics[at.Topic] = len(req.Topics)
				req.Topics = append(req.Topics, kmsg.ListOffsetsRequestTopic{Topic: at.Topic})
			}
			p, t := kmsg.NewListOffsetsRequestTopicPartition(), &req.Topics[topics[at.Topic]]
			p.Partition, p.CurrentLeaderEpoch, p.Timestamp = at.Partition, at.LeaderEpoch, ms
			t.Partitions, open[ids.TopicPartition{Topic: at.Topic, Partition: at.Partition}] = append(t.Partitions, p), &out[i]
		}
		if len(open) == 0 {
			continue
		}
		resp, err := send[*kmsg.ListOffsetsResponse](ctx, r, req)
		for _, l := range open {
			l.Err = cmp.Or(err, ErrNoAnswer)
		}
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				noEnd := p.ErrorCode == 0 && p.Offset < 0 && (ms == Start || ms == End)
				if l := open[ids.TopicPartition{Topic: t.Topic, Partition: p.Partition}]; l != nil && !noEnd {
					l.Offsets[n], l.Err = p.Offset, kerr.ErrorForCode(p.ErrorCode)
				}
			}
		}
	}
	return out
}

// EpochEnd is the offset after the records of a leader epoch, which is valid unless Err is set. It is -1 if it is not known.
type EpochEnd struct {
	Offset int64
	Err    error
}

// EpochEnds asks where the epoch LastEpoch of each position ends. It sends at most one request, without the positions that
// have no LastEpoch. An offset after that end refers to records that the log has lost (KIP-320).
func (r Reader) EpochEnds(ctx context.Context, positions []Position) []EpochEnd {
	out := make([]EpochEnd, len(positions))
	req, topics, open := kmsg.NewPtrOffsetForLeaderEpochRequest(), map[string]int{}, map[ids.TopicPartition]*EpochEnd{}
	req.Version, req.ReplicaID = 3, -1
	for i, at := range positions {
		if out[i].Offset = -1; at.LastEpoch == nil {
			continue
		}
		if _, ok := topics[at.Topic]; !ok {
			topics[at.Topic] = len(req.Topics)
			req.Topics = append(req.Topics, kmsg.OffsetForLeaderEpochRequestTopic{Topic: at.Topic})
		}
		p, t := kmsg.NewOffsetForLeaderEpochRequestTopicPartition(), &req.Topics[topics[at.Topic]]
		p.Partition, p.CurrentLeaderEpoch, p.LeaderEpoch = at.Partition, at.LeaderEpoch, *at.LastEpoch
		t.Partitions, open[ids.TopicPartition{Topic: at.Topic, Partition: at.Partition}] = append(t.Partitions, p), &out[i]
	}
	if len(open) == 0 {
		return out
	}
	resp, err := send[*kmsg.OffsetForLeaderEpochResponse](ctx, r, req)
	for _, e := range open {
		e.Err = cmp.Or(err, ErrNoAnswer)
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			switch e := open[ids.TopicPartition{Topic: t.Topic, Partition: p.Partition}]; {
			case e == nil:
			case resp.Version < 3 && p.ErrorCode == kerr.ClusterAuthorizationFailed.Code: // Kafka before 2.3 answers only brokers
				e.Err = nil
			default:
				*e = EpochEnd{p.EndOffset, kerr.ErrorForCode(p.ErrorCode)}
			}
		}
	}
	return out
}
