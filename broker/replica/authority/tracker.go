package authority

import (
	"math"
	"slices"

	"github.com/gregorbroker/gregor/internal/invariant"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// A broker sends one heartbeat at a time. Heartbeats are numbered from 1 by their responses, so the heartbeat in flight
// has the number answered+1, and shares it with the unanswered ones just before it. 0 means none.
//
// An answered heartbeat is pending until the broker has applied the metadata that the controller had at that time,
// because partitions also move away from a broker that is not fenced. The heartbeat is then complete, and so are all
// earlier ones. The responses up to the first one that shows the broker unfenced are never pending. With
// Apache Kafka's controller, the broker may have to complete a heartbeat without proof: if it may not ask for the end
// of the metadata log, or if that end has stopped moving (MetadataEndAnswered).
//
// Invariants of the numbers, of which only askedFor ever decreases:
//
//	caughtUp < pending[0].number < … < pending[last].number = answered
//	caughtUp <= answered                         the latest complete heartbeat
//	askedFor <= answered                         the running request names the offset for the heartbeats up to it
//	offers.kept[topic] <= offers.latest <= answered+1
//
// Invariants of the lease, once it has begun:
//   - It ends at most Times.Lease after a heartbeat was sent whose response showed the broker unfenced.
//   - A response that shows the broker fenced ends it, and no earlier heartbeat renews it.
//   - Only a complete heartbeat renews a lease that has ended. A pending one extends a running lease, but at most
//     to Times.MetadataLag after the latest complete one was sent (View.confirmed).
//
// Invariant of the offers: the offer of a topic is open while its number is above caughtUp. So only a complete
// heartbeat closes it: neither time nor a response that omits the impairment does.
//
// Locks: the caller serializes all calls of a Tracker. A View never changes, and needs no lock. Nothing is stored, so
// a new process begins with a new Tracker. The files in testdata show these rules step by step.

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
	endSince  int64      // time at which this result was first returned
}

// renewal is a pending heartbeat.
type renewal struct {
	number int64
	sent   int64
	needed int64 // the metadata offset that completes it; unknownOffset until the controller has named it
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
func (t *Tracker) View() *View {
	t.checkNumbers()
	return new(t.view)
}

func (t *Tracker) checkNumbers() {
	v, n := &t.view, len(t.pending)
	pendingFit := n == 0 || v.caughtUp < t.pending[0].number && t.pending[n-1].number == t.answered
	noneIsAhead := v.caughtUp <= t.answered && t.askedFor <= t.answered && v.offers.latest <= t.answered+1
	invariant.Check(pendingFit && noneIsAhead,
		"heartbeats: answered %d, caught up %d, asked for %d, offer %d, pending %v",
		t.answered, v.caughtUp, t.askedFor, v.offers.latest, t.pending)
}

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
	// If the controller neither names the offset nor may be asked for it, the heartbeat is complete at once.
	if skipsRequest := t.mayNotAsk && v.HasLease(now); r.needed < 0 && !skipsRequest {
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
// In that case, the heartbeats up to askedFor are complete at once.
func (t *Tracker) MetadataEndAnswered(end ids.Offset, now int64) {
	t.mayNotAsk = end == 0
	needed := int64(end) - 1
	if end != t.end {
		t.end, t.endSince = end, now
	} else if now-t.endSince >= t.view.Lease/4 && t.view.HasLease(now) {
		// This controller writes no NoOp records, so its log may end with a control record, which is never applied.
		needed = 0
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

// renew completes the heartbeats whose metadata is applied, and updates View.behind.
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
