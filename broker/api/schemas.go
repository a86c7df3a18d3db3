package api

import (
	"cmp"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/broker/registry"
	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/schemas/subjects"
	"github.com/gregorbroker/gregor/storage/partlog"
)

// This file has the parts of Produce that belong to the schema registry.

// validateSchemas returns nil for a batch that needs no validation. A dead letter may be one because of its schema.
func (p *produceCall) validateSchemas(part *replica.Partition, v batch.View) (*partlog.Inspection, error) {
	rules := part.SchemaRules()
	if rules == nil || p.hasDeadLetters() {
		return nil, nil
	}
	seen, err := p.h.schemas.Validate(part, rules, v, registry.Producer{Owner: p.c.Owner(), Yield: p.c.Conn.Yield})
	if subjects.CodeOf(err) != 0 {
		err = withMessage{kerr.NotEnoughReplicas, err.Error()} // all clients retry it, and know that nothing was stored
	}
	return seen, err
}

// appendSchemas is the appendFunc of extensions.AppendSchemas.
func (p *produceCall) appendSchemas(n int, t *kmsg.ProduceRequestTopic,
	in *kmsg.ProduceRequestTopicPartition, out *kmsg.ProduceResponseTopicPartition) {
	records, _ := extensions.SchemasBatchTag.Get(&in.UnknownTags)
	part, err := p.partition(t, out.Partition)
	v, invalid := oneBatch(records, p.req.Version)
	switch err = cmp.Or(err, invalid); {
	case err != nil:
	case !p.mayWrite(t):
		err = kerr.TopicAuthorizationFailed
	case p.req.Acks != -1:
		err = kerr.InvalidRequiredAcks
	case part.TP().Topic != ids.SchemasTopic || v.HasProducerID() || v.IsTransactional():
		err = kerr.InvalidRequest
	case !p.h.schemaWriters.isNext(p.c.Header.ClientID):
		err = kerr.OffsetOutOfRange
	}
	if err != nil {
		p.finishPartition(n, out, replica.AppendResult{Err: err, AppendInfo: partlog.AppendInfo{LogStartOffset: ids.NoOffset}})
		return
	}
	o := replica.AppendOptions{Acks: -1, Origin: partlog.Client, Epoch: v.LeaderEpoch(), At: new(v.BaseOffset()), Wakes: &p.wakes}
	writer := strings.Clone(p.c.Header.ClientID)
	v.SetBaseOffset(0)
	part.Append(v, o, func(r replica.AppendResult) {
		if !errors.Is(r.Err, partlog.ErrOffsetOutOfRange) {
			p.h.schemaWriters.leave(writer)
		}
		p.finishPartition(n, out, r)
	})
}

// writerQueue lets brokers take turns at _schemas. Otherwise the nearest busy broker would win every race for the next offset.
type writerQueue struct {
	mu      sync.Mutex
	waiting []queuedWriter
}

type queuedWriter struct {
	name  string
	asked time.Time
}

const (
	// writerTimeout is the time after its last attempt at which a broker loses its place.
	writerTimeout    = 500 * time.Millisecond
	maxQueuedWriters = 1000
)

// isNext queues a writer, and reports whether it is the first.
func (q *writerQueue) isNext(name string) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	now := time.Now()
	if i := slices.IndexFunc(q.waiting, func(w queuedWriter) bool { return w.name == name }); i >= 0 {
		q.waiting[i].asked = now
	} else if len(q.waiting) < maxQueuedWriters {
		q.waiting = append(q.waiting, queuedWriter{strings.Clone(name), now})
	}
	q.waiting = slices.DeleteFunc(q.waiting, func(w queuedWriter) bool { return now.Sub(w.asked) > writerTimeout })
	return len(q.waiting) == 0 || q.waiting[0].name == name
}

func (q *writerQueue) leave(name string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.waiting = slices.DeleteFunc(q.waiting, func(w queuedWriter) bool { return w.name == name })
}
