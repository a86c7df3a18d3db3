// Package record reads the records of fetched batches without allocations, and writes their JSON. The commands and the console
// share it, so they agree on which records are committed, and gregor produce reads what either has written.
package record

import (
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/tools/admin/schema"
)

// The states of a record whose transaction is not known to be committed. The JSON has these words.
const (
	Aborted = "aborted"
	// Undecided is a transaction that is open, or that follows an open one. Brokers report the end of neither.
	Undecided = "undecided"
)

// TransactionOf returns Aborted, Undecided or "". A batch is decided if a fetch of committed records has returned it.
func TransactionOf(b logread.Batch, isDecided bool) string {
	switch {
	case b.Hidden:
		return Aborted
	case b.IsTransactional() && !isDecided:
		return Undecided
	}
	return ""
}

// Record is a record with its place. Its bytes belong to the batch.
type Record struct {
	batch.Record
	Topic       string
	Partition   int32
	Transaction string // as from TransactionOf
	// Decoded has an entry for each schema.Part, or is nil for a record that is shown as stored.
	Decoded *[2]schema.Decoded
}

// Stored returns the key or the value.
func (r *Record) Stored(part schema.Part) []byte {
	if part == schema.Key {
		return r.Key
	}
	return r.Value
}

// Readable returns the JSON of a part that is decoded, and otherwise its stored bytes.
func (r *Record) Readable(part schema.Part) []byte {
	if r.Decoded != nil {
		return r.Decoded[part].Or(r.Stored(part))
	}
	return r.Stored(part)
}

// SchemaHeader returns the value of the last header that has the schema id of a part, or nil.
func SchemaHeader(headers []batch.Header, part schema.Part) (value []byte) {
	for _, h := range headers {
		if string(h.Key) == part.Header() {
			value = h.Value
		}
	}
	return value
}

// SetFromClient makes r a record that kgo has consumed. kgo does not report aborted transactions.
func (r *Record) SetFromClient(from *kgo.Record, isDecided bool) {
	headers := r.Headers[:0]
	for _, h := range from.Headers {
		headers = append(headers, batch.Header{Key: []byte(h.Key), Value: h.Value})
	}
	*r = Record{Topic: from.Topic, Partition: from.Partition}
	r.Record = batch.Record{Offset: ids.Offset(from.Offset), Timestamp: from.Timestamp.UnixMilli(), Key: from.Key, Value: from.Value, Headers: headers}
	if from.Attrs.IsTransactional() && !isDecided {
		r.Transaction = Undecided
	}
}

// ToClient overwrites a record of kgo, and reuses its headers. The key and the value are those of Readable.
func (r *Record) ToClient(to *kgo.Record) {
	to.Topic, to.Partition, to.Offset, to.Timestamp = r.Topic, r.Partition, int64(r.Offset), time.UnixMilli(r.Timestamp)
	to.Key, to.Value = r.Readable(schema.Key), r.Readable(schema.Value)
	last := to.Headers
	to.Headers = to.Headers[:0]
	for i, h := range r.Headers {
		if i < len(last) && last[i].Key == string(h.Key) { // most records have the same names, which then need no allocation
			to.Headers = append(to.Headers, kgo.RecordHeader{Key: last[i].Key, Value: h.Value})
		} else {
			to.Headers = append(to.Headers, kgo.RecordHeader{Key: string(h.Key), Value: h.Value})
		}
	}
}

// Fetched has the batches of an answer that contain a client's records, and the offsets that are wanted from them.
type Fetched struct {
	Topic     string
	Partition int32
	// From is the fetched offset. To is the offset after all batches, which may be empty, aborted or markers. A caller may lower it.
	From, To  int64
	batches   []logread.Batch
	isDecided bool
}

// Take verifies the batches of an answer. A damaged batch after good ones is no error yet, because it is the first batch of the
// next fetch. isDecided says that the fetch was for committed records.
func Take(a *logread.Answer, isDecided, keepsAborted bool) (Fetched, error) {
	f := Fetched{Topic: a.From.Topic, Partition: a.From.Partition, From: a.From.Offset, To: a.From.Offset, isDecided: isDecided}
	for b, err := range a.Batches(0) {
		if err != nil && f.To == f.From {
			return f, err
		} else if err != nil {
			break
		}
		if !b.Hidden || keepsAborted && !b.IsControl() {
			f.batches = append(f.batches, b)
		}
		f.To = int64(b.NextOffset())
	}
	return f, nil
}

// Reader iterates over fetched records. Only one goroutine may use it.
type Reader struct {
	// Record is valid until the next call.
	Record
	fetched  Fetched
	iterator batch.Iterator
	isOpen   bool // the iterator has a batch
	err      error
}

// Reset begins with the first record.
func (r *Reader) Reset(f Fetched) {
	r.iterator.Release()
	r.fetched, r.isOpen, r.err = f, false, nil
	r.Topic, r.Partition = f.Topic, f.Partition
}

// Next moves to the next record. It returns false at the end and after an error.
func (r *Reader) Next() bool {
	for r.isOpen || r.openBatch() {
		if !r.iterator.Next(&r.Record.Record) {
			r.isOpen, r.err = false, r.iterator.Err()
		} else if offset := int64(r.Offset); offset >= r.fetched.To {
			r.isOpen, r.fetched.batches = false, nil
		} else if offset >= r.fetched.From {
			return true
		}
	}
	return false
}

func (r *Reader) openBatch() bool {
	if r.err != nil || len(r.fetched.batches) == 0 || int64(r.fetched.batches[0].BaseOffset()) >= r.fetched.To {
		return false
	}
	b := r.fetched.batches[0]
	r.fetched.batches = r.fetched.batches[1:]
	r.Transaction = TransactionOf(b, r.fetched.isDecided)
	r.err = r.iterator.Reset(b.View, math.MaxInt32)
	r.isOpen = r.err == nil
	return r.isOpen
}

// Err returns the error of a batch whose records cannot be decoded. Another fetch would return the same batch.
func (r *Reader) Err() error {
	if r.err == nil {
		return nil
	}
	return logread.Permanent(r.err)
}
