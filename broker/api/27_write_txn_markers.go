package api

import (
	"maps"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/broker/coord"
	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// WriteTxnMarkers, versions 1 and 2: a transaction coordinator ends transactions in partitions that
// this broker leads. The response is sent when the markers of all partitions are committed or have
// failed.
//
// v2: the transaction version, which decides how the epoch of the marker is checked (KIP-1228).
func newWriteTxnMarkers(t Transactions) Handle {
	return Typed(func(c *conn.Call, req *kmsg.WriteTxnMarkersRequest) {
		c.Exempt = true
		arrival := c.Arrival()
		w := &writingMarkers{c: c, resp: req.ResponseKind().(*kmsg.WriteTxnMarkersResponse), writes: map[ids.TopicPartition][]markerWrite{}, unfinished: 1}
		for i := range req.Markers {
			w.addToResponse(&req.Markers[i])
		}
		for i := range req.Markers {
			w.addWrites(&req.Markers[i], &w.resp.Markers[i])
		}
		coord.EachPartition(slices.Collect(maps.Keys(w.writes)), func(tp ids.TopicPartition) {
			for _, x := range w.writes[tp] {
				t.WriteMarker(arrival, tp, x.marker, func(err error) { w.finish(x.code, err) })
			}
		})
		w.finish(nil, nil)
	})
}

type writingMarkers struct {
	c      *conn.Call
	resp   *kmsg.WriteTxnMarkersResponse
	writes map[ids.TopicPartition][]markerWrite // in the order of the request

	mu         sync.Mutex // guards unfinished and the error codes
	unfinished int        // number of partitions without a result; one higher while writes are still being started, so that it cannot reach 0 too early
}

// markerWrite is a marker for one partition, and its error code in the response.
type markerWrite struct {
	marker runtime.Marker
	code   *int16
}

// addToResponse adds a marker to the response, with all its partitions.
func (w *writingMarkers) addToResponse(m *kmsg.WriteTxnMarkersRequestMarker) {
	out := kmsg.NewWriteTxnMarkersResponseMarker()
	out.ProducerID = m.ProducerID
	for _, t := range m.Topics {
		topic := kmsg.NewWriteTxnMarkersResponseMarkerTopic()
		topic.Topic = t.Topic
		for _, p := range t.Partitions {
			r := kmsg.NewWriteTxnMarkersResponseMarkerTopicPartition()
			r.Partition = p
			topic.Partitions = append(topic.Partitions, r)
		}
		w.unfinished += len(t.Partitions)
		out.Topics = append(out.Topics, topic)
	}
	w.resp.Markers = append(w.resp.Markers, out)
}

func (w *writingMarkers) addWrites(m *kmsg.WriteTxnMarkersRequestMarker, out *kmsg.WriteTxnMarkersResponseMarker) {
	marker := runtime.Marker{ProducerID: m.ProducerID, ProducerEpoch: m.ProducerEpoch, Commit: m.Committed,
		CoordinatorEpoch: m.CoordinatorEpoch, TransactionVersion: int16(m.TransactionVersion)}
	for i := range out.Topics {
		topic := &out.Topics[i]
		fence, fenced := extensions.MarkerFenceTag.Get(&m.Topics[i].UnknownTags)
		fenced = fenced && len(fence.LeaderEpochs) >= len(topic.Partitions)
		for j := range topic.Partitions {
			p := &topic.Partitions[j]
			tp := ids.TopicPartition{Topic: topic.Topic, Partition: p.Partition}
			marker.Attempt = ids.MarkerAttempt{}
			if fenced {
				marker.Attempt = ids.MarkerAttempt{Number: fence.Attempt, Topic: fence.Topic, LeaderEpoch: fence.LeaderEpochs[j]}
			}
			w.writes[tp] = append(w.writes[tp], markerWrite{marker, &p.ErrorCode})
		}
	}
}

func (w *writingMarkers) finish(code *int16, err error) {
	w.mu.Lock()
	if code != nil {
		*code = Code(err)
	}
	w.unfinished--
	last := w.unfinished == 0
	w.mu.Unlock()
	if last {
		w.c.Reply(w.resp)
	}
}
