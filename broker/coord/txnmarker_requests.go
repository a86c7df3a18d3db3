package coord

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// markerRequest returns the WriteTxnMarkers for partitions that exist in the image, and are sorted by topic.
func markerRequest(img *image.Image, m runtime.Marker, list []ids.TopicPartition) *kmsg.WriteTxnMarkersRequest {
	marker := kmsg.NewWriteTxnMarkersRequestMarker()
	marker.ProducerID, marker.ProducerEpoch, marker.Committed = m.ProducerID, m.ProducerEpoch, m.Commit
	marker.CoordinatorEpoch, marker.TransactionVersion = m.CoordinatorEpoch, int8(m.TransactionVersion)
	for len(list) > 0 {
		t := img.Topics.ByName(list[0].Topic)
		topic := kmsg.WriteTxnMarkersRequestMarkerTopic{Topic: t.Name}
		fence := extensions.MarkerFence{Attempt: m.Attempt.Number, Topic: t.ID}
		for ; len(list) > 0 && list[0].Topic == t.Name; list = list[1:] {
			topic.Partitions = append(topic.Partitions, list[0].Partition)
			fence.LeaderEpochs = append(fence.LeaderEpochs, t.Partitions[list[0].Partition].LeaderEpoch)
		}
		extensions.MarkerFenceTag.Set(&topic.UnknownTags, fence)
		marker.Topics = append(marker.Topics, topic)
	}
	return &kmsg.WriteTxnMarkersRequest{Version: 2, Markers: []kmsg.WriteTxnMarkersRequestMarker{marker}}
}

// refusesLateCopy reports whether a broker refuses the marker after its transaction is complete. Apache Kafka does so only
// for transaction version 2, and only if the request can name this version (KIP-1228).
func refusesLateCopy(v *conn.Versions, req *kmsg.WriteTxnMarkersRequest) bool {
	highest, _ := v.Highest(req)
	namesVersion2 := highest >= 2 && req.Markers[0].TransactionVersion >= 2
	return namesVersion2 || extensions.Supports(v.Peer, extensions.GregorPeer)
}

// request sends one WriteTxnMarkers to the watched broker, and returns the error codes of the partitions.
func (w *markerWriter) request(ctx context.Context, watch *leaderWatch, req *kmsg.WriteTxnMarkersRequest, list []ids.TopicPartition) (map[ids.TopicPartition]int16, error) {
	r, err := w.peers.use(ctx, watch.node, list, func(p Peer) (kmsg.Response, error) {
		// Such a broker gets as much time to answer as Kafka's coordinator gives it.
		if !refusesLateCopy(p.Versions(), req) && !watch.ignoreElections(len(list)) {
			return nil, errors.New("a partition has another leader")
		}
		return p.Do(ctx, req)
	})
	if err != nil {
		return nil, err
	}
	resp, ok := r.(*kmsg.WriteTxnMarkersResponse)
	if !ok {
		return nil, fmt.Errorf("broker %d answered with %T", watch.node, r)
	}
	out := map[ids.TopicPartition]int16{}
	for _, m := range resp.Markers {
		for _, topic := range m.Topics {
			for _, p := range topic.Partitions {
				out[ids.TopicPartition{Topic: topic.Topic, Partition: p.Partition}] = p.ErrorCode
			}
		}
	}
	return out, nil
}
