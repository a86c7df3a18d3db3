package api

import (
	"encoding/binary"
	"fmt"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/broker/fetchsession"
	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/protocol/apikey"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/conn/refusal"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/frame"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/msgspec/wire"
	"github.com/gregorbroker/gregor/storage/partlog"
)

// A Fetch response is encoded here and not by kmsg, because its records are not in memory. All other
// fields are encoded into a buffer, the head. Records are added as regions: a region is a part of a
// log file, together with the position in the head at which it is inserted. In this list, v7+ means
// since version 7 of the request.
//
//	size, correlation id, tags v12+, throttle time, error v7+, session id v7+
//	topics: name, or since v13 the topic id
//	  partitions: index, error, high watermark, last stable offset, log start offset v5+,
//	    aborted transactions, preferred replica v11+, length of the records
//	    the records (inserted from the region)
//	    tags v12+: 0 diverging epoch, 1 current leader
//	  tags v12+
//	tags v12+: 0 node endpoints (v16+)

// heads is a pool of buffers for the encoded fields of Fetch responses. A buffer can be reused after
// the reply, because package conn copies its content.
var heads = sync.Pool{New: func() any { return new([]byte) }}

// maxPooledHead is the size, in bytes, of the largest head that is copied and returned to the pool. It is
// enough for about 25,000 partitions. The pools would keep a larger head and its copy in memory.
const maxPooledHead = 1 << 20

// reply sends the results of the last read. An interim response leaves the request of a stream open, unless its session fails.
func (f *fetchCall) reply(interim bool) (open bool) {
	if !f.withinQuota() {
		f.releaseAll()
		f.replyEmpty(f.session.ReplyNothing())
		return false
	}
	for i := range f.reads {
		r := &f.reads[i]
		f.c.CountError(r.code)
		if r.code == kerr.OffsetOutOfRange.Code && r.part != nil {
			f.c.NameObject(r.code, partitionOf(r))
		}
	}
	include := make([]bool, len(f.reads))
	id, err := f.session.Reply(f.sessionResults(), include)
	if err != nil {
		f.releaseAll()
		f.replyEmpty(id, err)
		return false
	}
	for i := range f.reads {
		if r := &f.reads[i]; r.part != nil && !r.unknown {
			r.part.CountFetch(r.res.Slice.Len, f.follower, isFailedFetch(r.code))
		}
	}
	f.countUsage()
	f.recordTurns()
	head := heads.Get().(*[]byte)
	e := fetchEncoder{f: f, dst: (*head)[:0], include: include, flexible: f.version >= 12}
	e.encode(id)
	c := f.c
	if interim {
		c = c.Interim()
	}
	if len(e.dst) > maxPooledHead {
		c.ReplyWithoutCopy(e.dst, e.regions)
		return interim
	}
	c.ReplyRegions(e.dst, e.regions)
	*head = e.dst
	heads.Put(head)
	return interim
}

func partitionOf(r *read) refusal.Object {
	return refusal.Object{Kind: refusal.Partition, Name: r.part.TP().String()}
}

// explainDeletedOffset records that a consumer has missed records. Once the consumer has reset its offset, nothing
// else shows the loss.
func (f *fetchCall) explainDeletedOffset(r *read) {
	if r.code != kerr.OffsetOutOfRange.Code || r.part == nil {
		return
	}
	from, start := r.options.From, r.res.LogStart
	// Applications ask for offset 0 to get whatever is left, and a single offset may be a transaction marker.
	if from > 0 && start-from > 1 {
		f.c.ExplainError(&refusal.Error{Reason: refusal.OffsetDeleted, Object: partitionOf(r),
			Err: fmt.Errorf("offsets %d to %d are deleted", from, start-1)})
	}
}

// isFailedFetch reports whether Kafka counts a partition with this error code as a failed fetch. It does not count
// the errors after which a client looks for the leader or for another offset.
func isFailedFetch(code int16) bool {
	switch code {
	case 0, kerr.NotLeaderForPartition.Code, kerr.UnknownLeaderEpoch.Code, kerr.FencedLeaderEpoch.Code, kerr.KafkaStorageError.Code,
		kerr.UnknownTopicOrPartition.Code, kerr.UnknownTopicID.Code, kerr.OffsetOutOfRange.Code:
		return false
	}
	return true
}

// sessionResults returns the results of the last read for the fetch session, or nil if it needs none.
func (f *fetchCall) sessionResults() []fetchsession.Result {
	if !f.session.NeedsResults() {
		return nil
	}
	var results []fetchsession.Result
	if f.buffers != nil {
		results = reuse(&f.buffers.results, len(f.reads))
	} else {
		results = make([]fetchsession.Result, len(f.reads))
	}
	for i := range f.reads {
		r := &f.reads[i]
		// After a wait for metadata, the progress of a follower was not recorded. So More is set, and the next fetch
		// reads the partition again.
		results[i] = fetchsession.Result{
			HighWatermark: r.res.HighWatermark, LogStart: r.res.LogStart, Topic: r.topic, Bytes: r.res.Slice.Len, End: r.res.Slice.End,
			More: r.res.More || f.behind, Error: r.code != 0, Notable: r.res.Diverging.Epoch != ids.NoEpoch || r.preferred != ids.NoNode || r.behind,
		}
	}
	return results
}

// withinQuota adds the size of the records to the consumer's usage, and reports whether the quota
// allows sending them.
func (f *fetchCall) withinQuota() bool {
	if f.follower != nil {
		return true
	}
	n := 0
	for i := range f.reads {
		n += f.reads[i].res.Slice.Len
	}
	pause, allowed := f.h.quotas.Fetched(f.c, n)
	f.c.Throttle(pause)
	return allowed
}

// replyEmpty sends a response without partitions.
func (f *fetchCall) replyEmpty(session int32, err error) {
	resp := f.req.ResponseKind().(*kmsg.FetchResponse)
	resp.ErrorCode, resp.SessionID = Code(err), session
	f.c.Reply(resp)
}

// fetchEncoder encodes all fields of a Fetch response except the records.
type fetchEncoder struct {
	f        *fetchCall
	dst      []byte
	regions  []conn.Region
	include  []bool
	flexible bool
	nodes    []ids.NodeID // leaders whose address the response must contain
}

func (e *fetchEncoder) encode(session int32) {
	e.dst = frame.AppendResponseHeader(e.dst, apikey.Fetch, e.f.version, e.f.c.Header.CorrelationID)
	e.dst = wire.AppendInt32(e.dst, 0) // throttle
	if e.f.version >= 7 {
		e.dst = wire.AppendInt16(e.dst, 0)
		e.dst = wire.AppendInt32(e.dst, session)
	}
	e.topics()
	if replicaID(e.f.req) >= 0 {
		e.nodes = nil // brokers know each other's addresses
	}
	if e.f.stream != nil {
		e.streamTag()
	} else if e.flexible {
		e.endpoints()
	}
	size := len(e.dst) - 4
	for i := range e.regions {
		size += e.regions[i].Len
	}
	binary.BigEndian.PutUint32(e.dst, uint32(size))
}

// Usual sizes in a response, in bytes: of a topic without its name and partitions, and of a partition without
// its records. With them, the buffer of a large response grows only once.
const (
	topicSize     = 20
	partitionSize = 42
)

// topics encodes the partitions that the response must contain. Consecutive partitions of one topic
// form a group.
func (e *fetchEncoder) topics() {
	parts := e.f.session.Partitions
	count, size, regions := 0, 0, 0
	for i := e.next(0); i < len(parts); i = e.groupEnd(i) {
		count++
		size += topicSize + len(parts[i].Name)
	}
	for i := e.next(0); i < len(parts); i = e.next(i + 1) {
		size += partitionSize
		if e.f.reads[i].res.Slice.Len > 0 {
			regions++
		}
	}
	e.regions = slices.Grow(e.regions, regions)
	e.dst = wire.AppendCount(slices.Grow(e.dst, size), count, e.flexible)
	for i := e.next(0); i < len(parts); {
		end, n := e.groupEnd(i), 0
		for j := i; j < end; j = e.next(j + 1) {
			n++
		}
		e.topic(&parts[i].Key)
		e.dst = wire.AppendCount(e.dst, n, e.flexible)
		for ; i < end; i = e.next(i + 1) {
			e.partition(i)
		}
		e.noTags()
	}
}

// next returns the index of the first partition in the response, starting the search at index i.
func (e *fetchEncoder) next(i int) int {
	for i < len(e.include) && !e.include[i] {
		i++
	}
	return i
}

// groupEnd returns the end of the group that begins at index i. This is the index of the next
// partition in the response that belongs to another topic.
func (e *fetchEncoder) groupEnd(i int) int {
	parts := e.f.session.Partitions
	j := i
	for j < len(parts) && parts[j].ID == parts[i].ID && parts[j].Name == parts[i].Name {
		j = e.next(j + 1)
	}
	return j
}

func (e *fetchEncoder) topic(k *fetchsession.Key) {
	switch {
	case e.f.version >= 13:
		e.dst = append(e.dst, k.ID[:]...)
	case e.flexible:
		e.dst = wire.AppendCompactString(e.dst, k.Name)
	default:
		e.dst = wire.AppendString(e.dst, k.Name)
	}
}

// partition encodes the result of the i-th partition.
func (e *fetchEncoder) partition(i int) {
	r := &e.f.reads[i]
	e.dst = wire.AppendInt32(e.dst, e.f.session.Partitions[i].Partition)
	e.dst = wire.AppendInt16(e.dst, r.code)
	e.dst = wire.AppendInt64(e.dst, int64(r.res.HighWatermark))
	e.dst = wire.AppendInt64(e.dst, int64(r.res.LastStable))
	if e.f.version >= 5 {
		e.dst = wire.AppendInt64(e.dst, int64(r.res.LogStart))
	}
	e.aborted(r)
	if e.f.version >= 11 {
		e.dst = wire.AppendInt32(e.dst, int32(r.preferred)) // -1 = none
	}
	e.records(&r.res)
	if e.flexible {
		e.partitionTags(i)
	}
}

// aborted encodes the aborted transactions. The list is null unless the reader is
// read_committed.
func (e *fetchEncoder) aborted(r *read) {
	if !r.unknown && (r.code != 0 || e.f.isolation() != replica.Committed) {
		e.dst = wire.AppendNull(e.dst, e.flexible)
		return
	}
	e.dst = wire.AppendCount(e.dst, len(r.res.Aborted), e.flexible)
	for _, a := range r.res.Aborted {
		e.dst = wire.AppendInt64(e.dst, a.ProducerID)
		e.dst = wire.AppendInt64(e.dst, int64(a.FirstOffset))
		e.noTags()
	}
}

// records encodes the length of the records. It does not copy the records: the connection reads them
// from the log file when it sends the response.
func (e *fetchEncoder) records(res *replica.ReadResult) {
	s := res.Slice
	e.dst = wire.AppendCount(e.dst, s.Len, e.flexible)
	if s.Len == 0 {
		s.Release()
		return
	}
	e.regions = append(e.regions, conn.Region{At: len(e.dst), File: s.SharedFile(), Off: s.Off, Len: s.Len,
		Release: s.ReleaseFunc(), Owner: s.Owner()})
	res.Slice = partlog.Slice{} // the region now owns the slice
}

func (e *fetchEncoder) partitionTags(i int) {
	r := &e.f.reads[i]
	diverging := r.res.Diverging.Epoch != ids.NoEpoch
	leader := e.f.version >= 16 && (r.code == kerr.NotLeaderForPartition.Code || r.code == kerr.FencedLeaderEpoch.Code)
	switch {
	case diverging: // a diverging epoch never occurs together with an error
		e.dst = append(e.dst, 1)
		e.dst = wire.AppendTag(e.dst, 0, func(b []byte) []byte {
			b = wire.AppendInt32(b, int32(r.res.Diverging.Epoch))
			return append(wire.AppendInt64(b, int64(r.res.Diverging.Offset)), 0)
		})
	case leader:
		l := e.leaderOf(&e.f.session.Partitions[i].Key)
		e.dst = append(e.dst, 1)
		e.dst = wire.AppendTag(e.dst, 1, func(b []byte) []byte {
			b = wire.AppendInt32(b, int32(l.Leader))
			return append(wire.AppendInt32(b, int32(l.Epoch)), 0)
		})
	case r.res.Arrival != 0:
		e.dst = append(e.dst, 1)
		e.dst = wire.AppendTag(e.dst, extensions.ArrivalTag.Number(), func(b []byte) []byte {
			return wire.AppendInt64(b, r.res.Arrival)
		})
	default:
		e.dst = append(e.dst, 0)
	}
}

// leaderOf returns the leader of a partition, and adds it to the nodes whose address the response must
// contain.
func (e *fetchEncoder) leaderOf(k *fetchsession.Key) ids.LeaderAndEpoch {
	lookUp := e.f.h.leaders.forClient
	if e.f.follower != nil {
		lookUp = e.f.h.leaders.of
	}
	l := lookUp(k.Name, k.ID, k.Partition)
	e.nodes = append(e.nodes, l.Leader)
	return l
}

// endpoints encodes the addresses of the leaders in the response.
func (e *fetchEncoder) endpoints() {
	if known := e.f.h.leaders.endpoints(e.nodes, e.f.c.Listener); len(known) > 0 {
		e.dst = append(e.dst, 1)
		e.dst = wire.AppendTag(e.dst, 0, func(b []byte) []byte { return appendEndpoints(b, known) })
	} else {
		e.dst = append(e.dst, 0)
	}
}

func (e *fetchEncoder) noTags() {
	if e.flexible {
		e.dst = append(e.dst, 0)
	}
}
