package conn

import (
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/extensions"
)

const (
	// slowPeriod is the time after the last slow answer at which a raised limit returns to its first value.
	slowPeriod = time.Minute
	// unwatched is the answerTime of a request that is never given up because of silence.
	unwatched time.Duration = -1
	// searchTime is the answerTime of a request that may wait for a log, an object store or an identity provider.
	searchTime = 30 * time.Second
)

// answerTime returns the time for which a healthy node may hold a request. Only requests whose late and repeated copies do no harm
// have one (docs/internals/timeouts-and-retries.md).
func answerTime(req kmsg.Request, peer *Versions) time.Duration {
	switch r := req.(type) {
	case *kmsg.FetchRequest:
		return time.Duration(max(r.MaxWaitMillis, 0)) * time.Millisecond
	case *kmsg.FetchSnapshotRequest, *kmsg.VoteRequest, *kmsg.BeginQuorumEpochRequest, *kmsg.EndQuorumEpochRequest:
		return 0
	case *kmsg.BrokerHeartbeatRequest, *kmsg.AlterPartitionRequest, *kmsg.AllocateProducerIDsRequest:
		return 0
	case *kmsg.DescribeQuorumRequest, *kmsg.UpdateRaftVoterRequest:
		return 0
	case *kmsg.ReadShareGroupStateSummaryRequest:
		if r.UnknownTags.Len() == 0 { // a tag makes it another request, such as one for claims
			return 0
		}
		return searchTime
	case *kmsg.ListOffsetsRequest, *kmsg.OffsetForLeaderEpochRequest:
		return searchTime
	case *kmsg.SASLHandshakeRequest, *kmsg.SASLAuthenticateRequest:
		return searchTime
	case *kmsg.WriteTxnMarkersRequest, *kmsg.AddPartitionsToTxnRequest, *kmsg.ReadShareGroupStateRequest, *kmsg.WriteShareGroupStateRequest:
		if peer != nil && extensions.Supports(peer.Peer, extensions.GregorPeer) {
			return 0
		}
	}
	return unwatched
}

// sendTime returns the time for which a request of this size may be on its way. The socket takes megabytes at once, so the
// return of a write does not show its progress.
func sendTime(bytes int) time.Duration { return time.Duration(bytes) * time.Second / slowRate }

// expectation describes the wait for one response.
type expectation struct {
	hold time.Duration // answerTime
	send time.Duration // sendTime
}

// noResponse is the expectation of a connection without a request.
var noResponse = expectation{hold: unwatched}

// watchedReader reads the responses of one connection, and reports to its Silence when they are overdue.
type watchedReader struct {
	io.Reader
	expired atomic.Bool // the Silence has closed the connection of an Exchange

	// These fields are set before the first watched request.
	silence  *Silence // nil = not watched
	clientID string
	fetches  bool                // the connection is an Exchange
	end      func(alsoBusy bool) // ends the connection; if it has a request, only with alsoBusy
	report   func(silent time.Duration)

	mu        sync.Mutex    // guards the fields below; locked after Client.mu and before Silence.mu
	raised    time.Duration // the limit until slowPeriod after slowAt
	slowAt    time.Time
	expected  expectation
	heard     time.Time // of the last byte, or of the start of the wait
	receiving bool      // a part of the response has arrived
	abandoned bool      // the time limit of a request has passed
	overdue   bool      // the Silence has been told
	timer     *time.Timer
	scheduled bool // the timer runs. It is not stopped after each response, which would cost more than its rare calls
}

func (w *watchedReader) watch(s *Silence, clientID string, end func(alsoBusy bool)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.silence, w.clientID, w.end, w.expected = s, clientID, end, noResponse
	w.raised, w.slowAt = s.add(w)
}

func (w *watchedReader) Read(p []byte) (int, error) {
	n, err := w.Reader.Read(p)
	if err != nil && w.expired.Load() {
		return n, ErrSilent
	}
	if n > 0 && w.hear() && w.silence.resumed != nil {
		w.silence.resumed()
	}
	return n, err
}

// hear records the arrival of bytes, and reports whether they were overdue.
func (w *watchedReader) hear() (wasOverdue bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := time.Now()
	if w.silence != nil && w.expected.hold != unwatched && w.lateness(now) > w.silence.limit {
		w.slowAt = now
	}
	w.heard, w.receiving = now, true
	return w.clearOverdue()
}

// lateness returns the time for which the next byte has been due. Callers hold mu.
func (w *watchedReader) lateness(now time.Time) time.Duration {
	return now.Sub(w.heard) - max(w.expected.hold, 0) - w.expected.send
}

func (w *watchedReader) isLateBy(d time.Duration) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.expected.hold != unwatched && w.lateness(time.Now()) > d
}

// lastPart returns the time of the last byte of a response that is not complete, or the zero time.
func (w *watchedReader) lastPart() time.Time {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.receiving {
		return time.Time{}
	}
	return w.heard
}

// clearOverdue reports whether the connection was overdue. Callers hold mu.
func (w *watchedReader) clearOverdue() (was bool) {
	if was = w.overdue; was {
		w.overdue = false
		w.silence.clear(w)
	}
	return was
}

// await begins the wait for a response, or ends it with noResponse.
func (w *watchedReader) await(e expectation) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.expected, w.receiving, w.abandoned = e, false, false
	w.clearOverdue()
	if w.silence == nil {
		return
	}
	w.heard = time.Now()
	if e.hold != unwatched && !w.scheduled {
		w.schedule(w.silence.limit)
	}
}

// abandon makes the awaited response overdue at once, unless bytes are on their way.
func (w *watchedReader) abandon() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.abandoned = true
	w.schedule(0)
}

// schedule lets check run after d. Callers hold mu.
func (w *watchedReader) schedule(d time.Duration) {
	w.scheduled = true
	if w.timer == nil {
		w.timer = time.AfterFunc(d, w.check)
	} else {
		w.timer.Reset(d)
	}
}

func (w *watchedReader) check() {
	if silent, overdue := w.judge(); overdue && w.report != nil {
		w.report(silent)
	}
}

// judge tells the Silence if the response is overdue. While a response is awaited, judge starts the timer again.
func (w *watchedReader) judge() (silent time.Duration, overdue bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.expected.hold == unwatched && !w.abandoned {
		w.scheduled = false
		return 0, false
	}
	now, limit := time.Now(), w.silence.limit
	if w.heard.Sub(w.slowAt) < slowPeriod {
		limit = w.raised
	}
	silent = now.Sub(w.heard)
	left := limit - w.lateness(now)
	if left > 0 && w.abandoned && !w.receiving {
		left, limit = w.expected.send-silent, 0
	}
	if left > 0 {
		w.schedule(min(left, w.silence.limit))
		return silent, false
	}
	w.overdue = true
	w.silence.suspect(w, limit)
	w.schedule(w.silence.limit)
	return silent, true
}
