package registry

import (
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/schemas/subjects"
)

// Result is a class of responses of the HTTP API.
type Result int

// The results.
const (
	Succeeded Result = iota
	NotFound         // 404, which is also the usual answer to a look-up of a new schema
	Denied           // 401 and 403
	Refused          // the other statuses below 500
	Failed
	resultCount
)

// Stats has the numbers of a Store.
type Stats struct {
	// RefusedRecords counts all records of the batches that validation has refused.
	RefusedRecords int64
	// Started is false while the broker neither serves the registry nor has validated a batch. The fields below are then zero.
	Started  bool
	Requests [resultCount]int64
	// Readable is false before the topic was read to its end, and while reading takes longer than briefWait.
	Readable          bool
	Subjects, Schemas int // without the soft-deleted ones
}

// Stats returns the current numbers. Its time grows with the number of versions.
func (s *Store) Stats() Stats {
	state := s.Known()
	s.mu.Lock()
	out := Stats{RefusedRecords: s.refusals.records.Load(), Started: s.started,
		Readable: state != nil && (s.roundBegan.IsZero() || time.Since(s.roundBegan) < briefWait)}
	s.mu.Unlock()
	for result := range resultCount {
		out.Requests[result] = s.requests[result].Load()
	}
	if state != nil {
		out.Subjects, out.Schemas = state.Count()
	}
	return out
}

// CountRequest counts a request of the HTTP API that has ended with err.
func (s *Store) CountRequest(err error) {
	result := Failed
	switch status := subjects.CodeOf(err).Status(); {
	case err == nil:
		result = Succeeded
	case status == http.StatusNotFound:
		result = NotFound
	case status == http.StatusUnauthorized || status == http.StatusForbidden:
		result = Denied
	case status/100 == 4:
		result = Refused
	}
	s.requests[result].Add(1)
}

// refusalLog counts refused records and logs their reasons, because librdkafka and franz-go show only the error code.
type refusalLog struct {
	records atomic.Int64

	mu     sync.Mutex
	since  time.Time
	logged map[string]bool // topics that have had a line since then
}

const (
	refusalLogPeriod = time.Minute
	// maxRefusalLines limits the lines of one period.
	maxRefusalLines = 20
	// mismatch is in the reasons that can quote the record after their first colon.
	mismatch = "does not match schema"
)

// add records a refused batch, and logs the first one of each topic and period.
func (l *refusalLog) add(logger *zap.Logger, tp ids.TopicPartition, records int64, reason string) {
	l.records.Add(records)
	l.mu.Lock()
	if time.Since(l.since) > refusalLogPeriod {
		l.since, l.logged = time.Now(), map[string]bool{}
	}
	logs := !l.logged[tp.Topic] && len(l.logged) < maxRefusalLines
	if logs {
		l.logged[tp.Topic] = true
	}
	l.mu.Unlock()
	if !logs {
		return
	}
	if strings.Contains(reason, mismatch) {
		reason, _, _ = strings.Cut(reason, ":")
	}
	logger.Warn("Schema validation has refused a batch; this line appears at most once a minute for a topic", zap.Stringer("partition", tp), zap.String("reason", reason))
}
