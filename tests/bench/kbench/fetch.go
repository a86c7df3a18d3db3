package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/batch"
)

// fetchBytes is the default of a Java consumer's fetch.max.bytes.
const fetchBytes = 50 << 20

// fetchAll is a mode of kbench: it reads all partitions of a topic on one broker -n times, and decodes no records.
func fetchAll(ctx context.Context, o options) error {
	all, err := o.leaders()
	if err != nil {
		return err
	}
	w, err := dialWire(o.addr, "")
	if err != nil {
		return err
	}
	defer w.conn.Close()
	if _, err := w.readTopic(all, o.partitionBytes); err != nil { // allocates the buffer
		return err
	}
	var bytes int64
	u, err := o.measure(func() error {
		for range o.n {
			n, err := w.readTopic(all, o.partitionBytes)
			if bytes += n; err != nil || ctx.Err() != nil {
				return errors.Join(err, ctx.Err())
			}
		}
		return nil
	})
	if err == nil {
		reportTransfer("fetch", bytes, u.took, u.cpu)
	}
	return err
}

// readTopic returns the size of the partitions' batches.
func (w *wire) readTopic(all []led, partitionBytes int) (bytes int64, err error) {
	offsets := map[int32]int64{} // of the partitions that are not read completely
	for _, p := range all {
		offsets[p.partition] = 0
	}
	for len(offsets) > 0 {
		req := kmsg.NewPtrFetchRequest()
		req.Version, req.MaxWaitMillis, req.MinBytes, req.MaxBytes, req.SessionEpoch = 12, 500, 1, fetchBytes, -1
		req.Topics = []kmsg.FetchRequestTopic{{Topic: all[0].topic}}
		for partition, offset := range offsets {
			p := kmsg.NewFetchRequestTopicPartition()
			p.Partition, p.FetchOffset, p.PartitionMaxBytes = partition, offset, int32(partitionBytes)
			req.Topics[0].Partitions = append(req.Topics[0].Partitions, p)
		}
		r, err := w.do(req)
		if err != nil {
			return 0, err
		}
		resp := r.(*kmsg.FetchResponse)
		if len(resp.Topics) == 0 {
			return 0, fmt.Errorf("a fetch has no topics, and the error %d", resp.ErrorCode)
		}
		for _, p := range resp.Topics[0].Partitions {
			if p.ErrorCode != 0 {
				return 0, fmt.Errorf("partition %d: error %d", p.Partition, p.ErrorCode)
			}
			// The last batch may be incomplete, and is fetched again.
			for v, rest, err := batch.Next(p.RecordBatches); err == nil; v, rest, err = batch.Next(rest) {
				bytes, offsets[p.Partition] = bytes+int64(len(v)), int64(v.NextOffset())
			}
			if offsets[p.Partition] >= p.HighWatermark {
				delete(offsets, p.Partition)
			}
		}
	}
	return bytes, nil
}

// fanOut is a mode of kbench: -n consumers wait at the end of partition 0, while the mode pace writes to it. A delivery
// is a response with records. The producer is another process, so that it does not queue behind the consumers' goroutines.
func fanOut(ctx context.Context, o options) error {
	if _, err := o.writeToEach(ctx); err != nil {
		return err
	}
	var deliveries, records atomic.Int64
	failed := make(chan error, o.n)
	for range o.n {
		w, err := dialWire(o.addr, "kbench")
		if err != nil {
			return err
		}
		defer w.conn.Close()
		go func() { failed <- w.follow(o.topic, &deliveries, &records) }()
	}
	w, err := dialWire(o.addr, "")
	if err != nil {
		return err
	}
	defer w.conn.Close()
	var figures []byte
	write := func(d time.Duration) (err error) {
		cmd := exec.CommandContext(ctx, os.Args[0], "pace", "-b", o.addr, "-t", o.topic, "-size", fmt.Sprint(o.size), "-rate", fmt.Sprint(o.rate), "-d", d.String())
		cmd.Stderr = os.Stderr
		if figures, err = cmd.Output(); err != nil {
			return err
		}
		p, err := w.fetch(o.topic, 0, 1)
		for err == nil && records.Load() < p.HighWatermark*int64(o.n) {
			select {
			case err = <-failed:
			case <-time.After(5 * time.Millisecond):
				err = ctx.Err()
			}
		}
		return err
	}
	if err := write(o.warm); err != nil {
		return err
	}
	deliveries0, records0 := deliveries.Load(), records.Load()
	u, err := o.measure(func() error { return write(o.duration) })
	if err != nil {
		return err
	}
	n := float64(deliveries.Load() - deliveries0)
	fmt.Printf("deliveries=%.0f records_per_delivery=%.2f delivery_us=%.1f %s", n, float64(records.Load()-records0)/n, u.cpu/n*1e6, figures)
	return nil
}

// follow reads partition 0 until the connection fails.
func (w *wire) follow(topic string, deliveries, records *atomic.Int64) error {
	for offset := int64(0); ; {
		p, err := w.fetch(topic, offset, 1<<20)
		if err != nil {
			return err
		}
		if next := afterBatches(p.RecordBatches, offset); next > offset {
			deliveries.Add(1)
			records.Add(next - offset)
			offset = next
		}
	}
}
