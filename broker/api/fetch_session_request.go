package api

import (
	"math"

	"github.com/gregorbroker/gregor/broker/fetchsession"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// sessionRequest converts the request for package fetchsession.
func (f *fetchCall) sessionRequest(isBroker bool) *fetchsession.Request {
	req := f.req
	r := &fetchsession.Request{ID: req.SessionID, Epoch: req.SessionEpoch, UsesIDs: req.Version >= 13, Privileged: isBroker}
	r.Owner = f.c.Owner().Application()
	if req.Version < 7 {
		r.ID, r.Epoch = 0, -1
	}
	n := 0
	for i := range req.Topics {
		n += len(req.Topics[i].Partitions)
	}
	if b := f.buffers; b != nil {
		r.Partitions = reuse(&b.requested, n)[:0]
		r.Allocate = func(n int) []fetchsession.Partition { return reuse(&b.changed, n) }
	} else {
		r.Partitions = make([]fetchsession.Partition, 0, n)
	}
	for i := range req.Topics {
		t := &req.Topics[i]
		for j := range t.Partitions {
			p := &t.Partitions[j]
			r.Partitions = append(r.Partitions, fetchsession.Partition{
				Key:    fetchsession.Key{ID: ids.TopicID(t.TopicID), Name: t.Topic, Partition: p.Partition},
				Offset: ids.Offset(p.FetchOffset), MaxBytes: p.PartitionMaxBytes, LogStart: ids.Offset(p.LogStartOffset),
				CurrentEpoch: optionalEpoch(p.CurrentLeaderEpoch), LastFetchedEpoch: optionalEpoch(p.LastFetchedEpoch),
				HighWatermark: knownHighWatermark(p.HighWatermark),
			})
		}
	}
	for i := range req.ForgottenTopics {
		t := &req.ForgottenTopics[i]
		for _, p := range t.Partitions {
			r.Forgotten = append(r.Forgotten, fetchsession.Key{ID: ids.TopicID(t.TopicID), Name: t.Topic, Partition: p})
		}
	}
	if isBroker {
		readStreamTags(&req.UnknownTags, r)
	}
	return r
}

// optionalEpoch maps every negative epoch to NoEpoch.
func optionalEpoch(e int32) ids.LeaderEpoch { return max(ids.LeaderEpoch(e), ids.NoEpoch) }

// knownHighWatermark returns the high watermark in the follower's request. The leader replies at once
// if its own high watermark is higher. The result is NoOffset if the request contains no high
// watermark.
func knownHighWatermark(hw int64) ids.Offset {
	if hw == math.MaxInt64 {
		return ids.NoOffset
	}
	return ids.Offset(hw)
}
