package coord

import (
	"cmp"
	"slices"
	"time"

	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/partlog"
)

// simReader is a read_committed consumer of one partition. It reads while transactions end and
// leaders change, and skips the records of aborted transactions as clients do.
type simReader struct {
	w         *world
	partition int32
	next      ids.Offset
	aborted   map[int64]bool // producers whose records are skipped up to the next marker
	values    []string
}

// run reads until the test has closed the channel `quiet` and all records were read.
func (r *simReader) run(quiet <-chan struct{}) {
	for {
		n, err := r.poll()
		select {
		case <-quiet:
			if n == 0 || err != nil {
				return
			}
		default:
			time.Sleep(time.Millisecond)
		}
	}
}

// poll reads once and returns the number of batches.
func (r *simReader) poll() (n int, err error) {
	res, err := r.w.replicas.Read(ids.TopicPartition{Topic: "t", Partition: r.partition}, replica.ReadOptions{
		From: r.next, MaxBytes: 300, Isolation: replica.Committed, MinOneBatch: true, CurrentEpoch: ids.NoEpoch, LastFetchedEpoch: ids.NoEpoch})
	if err != nil {
		return 0, err
	}
	defer res.Slice.Release()
	data := make([]byte, res.Slice.Len)
	if len(data) == 0 {
		return 0, nil
	}
	if n, err := res.Slice.ReadAt(data, 0); n < len(data) {
		return 0, err
	}
	aborted := res.Aborted
	slices.SortFunc(aborted, func(a, b partlog.AbortedTxn) int { return cmp.Compare(a.FirstOffset, b.FirstOffset) })
	for ; len(data) > 0; n++ {
		var v batch.View
		if v, data, err = batch.Next(data); err != nil {
			return n, err
		}
		for len(aborted) > 0 && aborted[0].FirstOffset <= v.BaseOffset() {
			r.aborted[aborted[0].ProducerID] = true
			aborted = aborted[1:]
		}
		if r.next = v.NextOffset(); v.IsControl() {
			delete(r.aborted, v.ProducerID())
		} else if !r.aborted[v.ProducerID()] {
			r.read(v)
		}
	}
	return n, nil
}

func (r *simReader) read(v batch.View) {
	it, _ := v.Iterate(1 << 20)
	defer it.Release()
	for rec := (batch.Record{}); it.Next(&rec); {
		r.values = append(r.values, string(rec.Value))
	}
}

// judge compares the records that the consumer has read with the records that are committed at the end
// of the test.
func (r *simReader) judge(committed []string) {
	slices.Sort(r.values)
	slices.Sort(committed)
	if !slices.Equal(r.values, committed) {
		extra := slices.DeleteFunc(slices.Clone(r.values), func(v string) bool { return slices.Contains(committed, v) })
		r.w.t.Errorf("partition %d: a read_committed consumer has read %d records, %d are committed, not %q", r.partition, len(r.values), len(committed), extra)
	}
}
