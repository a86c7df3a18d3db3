package api

import (
	"encoding/binary"
	"errors"

	"github.com/gregorbroker/gregor/protocol/apikey"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/frame"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/msgspec/wire"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/twmb/franz-go/pkg/kerr"
)

// A ShareFetch response is encoded like a Fetch response (fetch_response.go): the records are inserted
// from the log file.
//
//	size, correlation id, tags, throttle time, error, message, lock timeout
//	topics: id
//	  partitions: index, error, message, error and message of the acknowledgements,
//	    current leader and its epoch, length of the records
//	    the records (inserted from the log file)
//	    acquired ranges: first offset, last offset, number of deliveries
//	node endpoints

// reply sends the results.
func (f *shareFetchCall) reply() {
	for i := range f.parts {
		if p := &f.parts[i]; errors.Is(p.err, kerr.TopicAuthorizationFailed) {
			f.c.CountError(kerr.TopicAuthorizationFailed.Code)
		} else if p.replica != nil && p.fetches {
			p.replica.CountFetch(p.size(), nil, errors.Is(p.err, partlog.ErrCorrupt)) // the other errors are routine, or concern the group's state
			f.c.Conn.Usage.Transferred(f.c.Received, p.replica.TP().Topic, 0, p.size())
		}
	}
	head := heads.Get().(*[]byte)
	e := shareEncoder{f: f, dst: (*head)[:0]}
	e.encode()
	f.throttle()
	f.c.ReplyRegions(e.dst, e.regions)
	*head = e.dst
	heads.Put(head)
}

// shareEncoder encodes all fields of a ShareFetch response except the records.
type shareEncoder struct {
	f       *shareFetchCall
	dst     []byte
	regions []conn.Region
	nodes   []ids.NodeID // leaders whose address the response must contain
}

func (e *shareEncoder) encode() {
	f := e.f
	e.dst = frame.AppendResponseHeader(e.dst, apikey.ShareFetch, f.req.Version, f.c.Header.CorrelationID)
	e.dst = wire.AppendInt32(e.dst, 0) // throttle
	e.dst = wire.AppendInt16(e.dst, 0)
	e.dst = wire.AppendCompactNullableString(e.dst, nil)
	e.dst = wire.AppendInt32(e.dst, int32(f.settings.LongestLock()))
	e.topics()
	e.dst = appendEndpoints(e.dst, f.h.leaders.endpoints(e.nodes, f.c.Listener))
	e.dst = append(e.dst, 0) // tags
	size := len(e.dst) - 4
	for i := range e.regions {
		size += e.regions[i].Len
	}
	binary.BigEndian.PutUint32(e.dst, uint32(size))
}

// topics encodes the partitions that the response must contain, grouped by topic.
func (e *shareEncoder) topics() {
	parts := make([]*sharePart, 0, len(e.f.parts))
	topics := 0
	for i := range e.f.parts {
		p := &e.f.parts[i]
		if !p.report && p.ack == nil && p.err == nil && len(p.acquired) == 0 {
			continue
		}
		if n := len(parts); n == 0 || parts[n-1].Topic != p.Topic {
			topics++
		}
		parts = append(parts, p)
	}
	e.dst = wire.AppendCount(e.dst, topics, true)
	for len(parts) > 0 {
		n := 1
		for n < len(parts) && parts[n].Topic == parts[0].Topic {
			n++
		}
		e.dst = append(e.dst, parts[0].Topic[:]...)
		e.dst = wire.AppendCount(e.dst, n, true)
		for _, p := range parts[:n] {
			e.partition(p)
		}
		e.dst = append(e.dst, 0)
		parts = parts[n:]
	}
}

func (e *shareEncoder) partition(p *sharePart) {
	code, leader := Code(p.err), ids.LeaderAndEpoch{}
	if isLeaderError(code) {
		leader = e.f.h.leaders.of("", p.Topic, p.Partition)
		e.nodes = append(e.nodes, leader.Leader)
	}
	e.dst = wire.AppendInt32(e.dst, p.Partition)
	e.dst = wire.AppendInt16(e.dst, code)
	e.dst = wire.AppendCompactNullableString(e.dst, shareMessage(p.err))
	var ackErr error
	if p.ack != nil {
		ackErr = p.ack.err
	}
	e.dst = wire.AppendInt16(e.dst, Code(ackErr))
	e.dst = wire.AppendCompactNullableString(e.dst, shareMessage(ackErr))
	e.dst = wire.AppendInt32(e.dst, int32(leader.Leader))
	e.dst = wire.AppendInt32(e.dst, int32(leader.Epoch))
	e.dst = append(e.dst, 0)
	e.records(p)
	e.dst = wire.AppendCount(e.dst, len(p.acquired), true)
	for _, a := range p.acquired {
		e.dst = wire.AppendInt64(e.dst, int64(a.First))
		e.dst = wire.AppendInt64(e.dst, int64(a.Last))
		e.dst = append(wire.AppendInt16(e.dst, a.Deliveries), 0)
	}
	e.dst = append(e.dst, 0)
}

// records encodes the length of the records. The records themselves are added as a part of the log
// file.
func (e *shareEncoder) records(p *sharePart) {
	s := p.res.Slice
	e.dst = wire.AppendCount(e.dst, p.size(), true)
	if s.Len == 0 {
		e.dst = append(e.dst, p.filtered...)
		p.releaseKeys()
		return
	}
	e.regions = append(e.regions, conn.Region{At: len(e.dst), File: s.File, Off: s.Off, Len: s.Len,
		Release: s.ReleaseFunc(), Owner: s.Owner()})
	p.res.Slice = partlog.Slice{} // the region now owns the slice
}
