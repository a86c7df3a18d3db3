package authority

import (
	"math"
	"slices"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// Tracker derives the View of a broker from its heartbeats and its applied metadata. Times are in ms.
type Tracker struct {
	view     View
	applied  int64     // offset of the last applied metadata record
	answered int64     // number of answered heartbeats
	pending  []renewal // oldest first
	impaired []extensions.Impairment

	// Apache Kafka's controller names no offset in its responses, so the broker asks for the end of the metadata log.
	askedFor  int64      // number of the heartbeat after which the running request was sent; 0 if there is none
	mayNotAsk bool       // the controller has rejected that request
	end       ids.Offset // its latest result
	endSince  int64      // time at which this result came first
}

// renewal is an answered heartbeat. It counts only when the metadata is applied up to the offset that the controller had
// then, because partitions also move away from a broker that is not fenced.
type renewal struct {
	number int64
	sent   int64
	needed int64 // unknownOffset until the controller has named it
	fenced bool
}

const (
	// maxPending limits Tracker.pending. Further heartbeats replace the newest one.
	maxPending    = 64
	unknownOffset = math.MaxInt64
	// starting is the end of the lease until the broker is first unfenced.
	starting = math.MaxInt64
)

// NewTracker returns the tracker of a broker that starts.
func NewTracker(self ids.NodeID, times Times) *Tracker {
	return &Tracker{view: View{Times: times, self: self, until: starting}}
}

// View returns the result of all events so far.
func (t *Tracker) View() *View { return new(t.view) }

// Response describes a heartbeat that the controller has accepted.
type Response struct {
	RoundTripMs int64
	Fenced      bool
	// MetadataOffset is the offset of the controller's last metadata record, or -1 if the response names none.
	MetadataOffset int64
	Impaired       []extensions.Impairment
	Reported       []extensions.Impairment // see extensions.ReportedSlowTag
}

// HeartbeatAnswered takes a response. If mustAsk is set, the caller must ask the controller for the end of the metadata
// log, and then call MetadataEndAnswered or MetadataEndFailed.
func (t *Tracker) HeartbeatAnswered(resp Response, now int64) (mustAsk bool) {
	v := &t.view
	t.answered++
	t.setImpaired(resp.Impaired)
	r := renewal{number: t.answered, sent: now - resp.RoundTripMs, needed: resp.MetadataOffset, fenced: resp.Fenced}
	switch {
	case v.until == starting: // the broker serves clients only when its metadata shows it unfenced
		if !r.fenced {
			v.confirmed = r.sent
			v.until = r.sent + v.Lease
		}
		return false
	case r.fenced:
		v.until = 0
		for i := range t.pending {
			t.pending[i].fenced = true
		}
	case v.HasLease(now): // so the broker was not fenced since the previous heartbeat
		v.until = max(v.until, min(r.sent+v.Lease, v.confirmed+v.MetadataLag))
	}
	if r.needed < 0 && !(t.mayNotAsk && v.HasLease(now)) {
		r.needed = unknownOffset
		mustAsk = t.askedFor == 0
	}
	if mustAsk {
		t.askedFor = r.number
	}
	t.pending = append(t.pending[:min(len(t.pending), maxPending-1)], r)
	t.renew()
	return mustAsk
}

// MetadataApplied takes the offset of the last metadata record that all partitions have applied.
func (t *Tracker) MetadataApplied(last ids.Offset) {
	t.applied = int64(last)
	t.renew()
}

// MetadataEndAnswered takes the high watermark of the metadata log, or 0 if this node may not describe the cluster.
func (t *Tracker) MetadataEndAnswered(end ids.Offset, now int64) {
	t.mayNotAsk = end == 0
	needed := int64(end) - 1
	if end != t.end {
		t.end, t.endSince = end, now
	} else if now-t.endSince >= t.view.Lease/4 && t.view.HasLease(now) {
		needed = 0 // the controller writes no NoOp records, so its log may end with a control record, which is never applied
	}
	for i := range t.pending {
		if r := &t.pending[i]; r.number <= t.askedFor {
			r.needed = min(r.needed, needed)
		}
	}
	t.askedFor = 0
	t.renew()
}

// MetadataEndFailed makes the next heartbeat ask again.
func (t *Tracker) MetadataEndFailed() { t.askedFor = 0 }

// renew lets the heartbeats count whose metadata is applied.
func (t *Tracker) renew() {
	v := &t.view
	done := 0
	for i, r := range t.pending {
		if r.needed > t.applied {
			continue
		}
		done = i + 1
		v.caughtUp = r.number
		if !r.fenced {
			v.confirmed = r.sent
			v.until = max(v.until, r.sent+v.Lease)
		}
	}
	t.pending = slices.Delete(t.pending, 0, done)
	v.behind = 0
	for i := 1; i < len(t.pending) && t.pending[0].needed != unknownOffset; i++ {
		v.behind += min(t.pending[i].sent-t.pending[i-1].sent, v.Lease/2) // a longer gap is an outage of the controller
	}
}
