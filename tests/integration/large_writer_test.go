//go:build synctests

package integration

import (
	"context"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/conn"
)

// largeWriter is an idempotent producer for one partition of a largeCluster. It gives a request up soon, and takes the
// leader from the newest metadata of any node. Its pauses are therefore those of the cluster.
type largeWriter struct {
	c                   *largeCluster
	partition, sequence int32
	nc                  net.Conn
	exchange            *conn.Exchange
}

// write repeats a record until it is acknowledged.
func (w *largeWriter) write(ctx context.Context, r *kgo.Record) (offset int64, _ error) {
	b := batch.NewBuilder(batch.Options{Producer: &batch.Producer{ID: 7, Sequence: w.sequence}})
	b.Append(r.Timestamp.UnixMilli(), nil, r.Value, []batch.Header{{Key: []byte(r.Headers[0].Key), Value: r.Headers[0].Value}})
	records, err := b.Bytes()
	if err != nil {
		return 0, err
	}
	w.sequence++
	for {
		if offset, err = w.send(records); err == nil {
			return offset, nil
		}
		w.disconnect()
		if !sleep.For(ctx, 100*time.Millisecond) {
			return 0, err
		}
	}
}

func (w *largeWriter) send(records []byte) (offset int64, _ error) {
	ctx, cancel := context.WithTimeout(w.c.Ctx, 300*time.Millisecond)
	defer cancel()
	if w.nc == nil {
		leader, err := w.c.Leader("t", int(w.partition))
		if err != nil {
			return 0, err
		}
		if w.nc, err = w.c.Dial(ctx, w.c.Addr(leader)); err != nil {
			return 0, err
		}
		w.exchange = conn.NewExchange(w.nc, "writer")
	}
	partitions := []kmsg.ProduceRequestTopicPartition{{Partition: w.partition, Records: records}}
	resp, err := w.exchange.Do(ctx, &kmsg.ProduceRequest{Version: 9, Acks: -1, TimeoutMillis: 30_000,
		Topics: []kmsg.ProduceRequestTopic{{Topic: "t", Partitions: partitions}}})
	if err != nil {
		return 0, err
	}
	answer := resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0]
	return answer.BaseOffset, kerr.ErrorForCode(answer.ErrorCode)
}

func (w *largeWriter) disconnect() {
	if w.nc != nil {
		w.nc.Close()
		w.nc = nil
	}
}
