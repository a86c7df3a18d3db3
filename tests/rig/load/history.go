package load

import (
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/history"
)

// History contains the histories of a topic's partitions. It is safe for concurrent use.
type History struct {
	topic string
	began time.Time

	mu    sync.Mutex // guards the contents of parts
	parts []history.Partition
}

// NewHistory returns the empty history of a topic.
func NewHistory(topic string, partitions int) *History {
	h := &History{topic: topic, began: time.Now(), parts: make([]history.Partition, partitions)}
	for i := range h.parts {
		h.parts[i].Name = fmt.Sprintf("%s-%d", topic, i)
	}
	return h
}

// Now returns the age of the history in ns. Setting the system's clock does not change it.
func (h *History) Now() int64 { return int64(time.Since(h.began)) }

// Edit changes or reads the history of a partition.
func (h *History) Edit(partition int32, change func(*history.Partition)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	change(&h.parts[partition])
}

// NewProducer returns an idempotent producer that writes to the topic. Its records have values of the given size.
func (h *History) NewProducer(id int32, valueBytes int) *Producer {
	newRecord := func(v history.Value, partition int32) *kgo.Record {
		r := NewRecord(v, partition)
		r.Topic, r.Value = h.topic, make([]byte, valueBytes)
		for i := range r.Value {
			r.Value[i] = byte(v.N>>(i%5)) ^ byte(i)
		}
		return r
	}
	return &Producer{ID: id, Now: h.Now, NewRecord: newRecord, Seen: Seen, Edit: h.Edit}
}

// Check compares the history with the log of each partition. The producers must have received all responses.
func (h *History) Check(logs []history.Log) (found []history.Violation) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for i, p := range h.parts {
		p.Logs = []history.Log{logs[i]}
		found = append(found, p.Check()...)
	}
	return found
}

// CheckCommitted compares the history and its transactions with all records that a read_committed consumer has read.
func (h *History) CheckCommitted(list []history.Transaction, read []*kgo.Record) (found []history.Violation) {
	h.mu.Lock()
	defer h.mu.Unlock()
	var values []history.Value
	polls := make([][]history.Poll, len(h.parts))
	for i, r := range read {
		seen := Seen(r)
		values = append(values, seen.Value)
		// The consumer skips aborted records. Partition.Check allows such gaps only between assignments.
		polls[r.Partition] = append(polls[r.Partition], history.Poll{Assignment: int32(i), Records: []history.Record{seen}})
	}
	for i, p := range h.parts {
		p.Polls = polls[i]
		found = append(found, p.Check()...)
	}
	return append(found, history.CheckTransactions(h.topic, list, values)...)
}
