package records

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tools/console/web"
)

const (
	// The live tail shows at most pageRows records per tailInterval.
	tailInterval = 500 * time.Millisecond
	// A tail skips its backlog if it would need more than catchUpIntervals to read it.
	catchUpIntervals = 40
)

// tailLimits apply to each interval. They bound the work of a tail whose filter rarely matches.
var tailLimits = limits{64 << 20, pageLimits.time}

// liveTail is the state of a tail between two intervals.
type liveTail struct {
	view
	topicID [16]byte
	// skips is true while the tail reads only the newest records, and counts the offsets of the others.
	skips            bool
	backlog, skipped int64 // offsets
	// asStored is kept, because a later interval does not search these records again.
	asStored error
}

// tail sends the records from the view's position on, or from the cut at which the browser has paused.
func (p *pages) tail(w http.ResponseWriter, r *web.Request) error {
	v, err := parseView(r)
	if err != nil {
		return err
	}
	v.before, v.limits = nil, tailLimits
	t := liveTail{view: v}
	_, _ = fmt.Sscan(r.Param("skipped"), &t.skipped) // the count from before a pause; 0 without one
	for first := true; ; first = false {
		rows, problems, err := t.next(p, r)
		if err != nil && first {
			return err
		}
		problems = cmp.Or(err, problems)
		e := event{After: t.after.String(), Skipped: web.ID(t.skipped), Note: t.note(), Done: endsTail(problems)}
		if sendEvent(w, e, tailed(r, v, rows, errors.Join(problems, t.asStored))) != nil || e.Done {
			return nil
		}
		select {
		case <-time.After(tailInterval):
		case <-r.Context().Done():
			return nil
		}
	}
}

func (t *liveTail) note() string {
	var sentences []string
	if t.backlog > 0 {
		sentences = append(sentences, "About "+web.Count(t.backlog, "record", "records")+" behind.")
	}
	if t.skipped > 0 {
		sentences = append(sentences, "Skipped about "+web.Count(t.skipped, "record", "records")+", because the tail was too far behind.")
	}
	return strings.Join(sentences, " ")
}

// endsTail reports whether an error lasts. The client is closed when the user logs out.
func endsTail(err error) bool {
	return web.IsDenied(err) || errors.Is(err, kgo.ErrClientClosed) || errors.Is(err, errRecreated) || errors.As(err, new(missingTopicError))
}

// next returns the new rows, the newest first, and the errors of single partitions.
func (t *liveTail) next(p *pages, r *web.Request) (_ []row, problems, err error) {
	r, cancel := r.WithTimeout(t.limits.time)
	defer cancel()
	rd, err := p.open(r, t.view, pageTimeouts)
	if err != nil {
		return nil, nil, err
	}
	if t.topicID = cmp.Or(t.topicID, rd.metadata.TopicID); t.topicID != rd.metadata.TopicID {
		return nil, nil, errRecreated
	}
	if rd.after == nil {
		rd.after = slices.Repeat(cut{unplaced}, len(rd.cursors))
	}
	s := newSelection(rd)
	s.backward = t.skips
	if err := s.run(r.Context()); err != nil {
		return nil, nil, err
	}
	if s.backward {
		t.skipOlder(s)
	} else {
		t.continueAfter(s)
		slices.Reverse(s.rows)
	}
	t.asStored = cmp.Or(s.asStored(), t.asStored)
	return s.rows, web.Explained(r, "consume", s.problems()), nil
}

// continueAfter leaves the records after a forward selection for the next interval.
func (t *liveTail) continueAfter(s *selection) {
	_, t.after = s.cuts()
	t.backlog = s.left()
	t.skips = t.backlog > catchUpIntervals*max(s.total-t.backlog, pageRows)
}

// skipOlder passes over the records before a backward selection.
func (t *liveTail) skipOlder(s *selection) {
	_, t.after = s.cuts()
	t.backlog, t.skips = 0, false
	for i, sh := range s.shares {
		if sh.placed && s.cursors[i].err != nil && sh.high == sh.origin { // nothing was read, so the next interval tries again
			t.after[i] = sh.low
		} else if sh.high > sh.low {
			t.skipped, t.skips = t.skipped+sh.high-sh.low, true
		}
	}
}
