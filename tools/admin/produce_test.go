package admin

import (
	"context"
	"errors"
	"io"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/extensions"
)

func TestProduceGivesEachWriteItsOwnResult(t *testing.T) {
	a, b := [16]byte{1}, [16]byte{2}
	for _, version := range []int16{12, 13} {
		writes := []*Write{{Topic: "a", TopicID: a}, {Topic: "b", TopicID: b}, {Topic: "a", TopicID: a, Partition: 1}}
		leader := func(_ context.Context, req kmsg.Request) (kmsg.Response, error) {
			if topics := req.(*kmsg.ProduceRequest).Topics; len(topics) != 2 || len(topics[0].Partitions) != 2 {
				t.Errorf("the request has %+v", topics)
			}
			type partitions = []kmsg.ProduceResponseTopicPartition
			sent := kmsg.ProduceResponse{Version: version, ThrottleMillis: 3, Topics: []kmsg.ProduceResponseTopic{
				{Topic: "b", TopicID: b, Partitions: partitions{{ErrorCode: kerr.NotLeaderForPartition.Code}, {Partition: 1}}},
				{Topic: "a", TopicID: a, Partitions: partitions{{BaseOffset: 7}}},
			}}
			received := &kmsg.ProduceResponse{Version: version}
			return received, received.ReadFrom(sent.AppendTo(nil))
		}
		if throttle := Produce(t.Context(), leader, writes); throttle != 3*time.Millisecond {
			t.Errorf("version %d: the throttle is %v", version, throttle)
		}
		for i, want := range []error{nil, kerr.NotLeaderForPartition, ErrNoAnswer} {
			if !errors.Is(writes[i].Err, want) || writes[0].BaseOffset != 7 {
				t.Errorf("version %d: write %d is %+v, want the error %v", version, i, writes[i], want)
			}
		}
	}
}

func TestWriteThatKeepsItsOffsetsHasNoOrdinaryRecords(t *testing.T) {
	w := &Write{Batches: []byte("batch"), KeepsOffsets: true, ClosedFor: "source"}
	Produce(t.Context(), func(_ context.Context, req kmsg.Request) (kmsg.Response, error) {
		p := req.(*kmsg.ProduceRequest).Topics[0].Partitions[0]
		batches, _ := extensions.RestoredBatchesTag.Get(&p.UnknownTags)
		source, _ := extensions.MirrorTag.Get(&p.UnknownTags)
		if len(p.Records) > 0 || string(batches) != "batch" || source != "source" || req.(*kmsg.ProduceRequest).Acks != -1 {
			t.Errorf("the request is %+v", req)
		}
		return nil, io.EOF
	}, []*Write{w})
	if w.Err != io.EOF {
		t.Errorf("the error of the connection became %v", w.Err)
	}
}
