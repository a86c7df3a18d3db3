package records

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/a-h/templ"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/console/web"
)

const (
	progressInterval = 250 * time.Millisecond
	// The live tail shows at most pageRows records per tailInterval.
	tailInterval = 500 * time.Millisecond
	// writeTimeout frees the slot of a reader whose browser no longer reads.
	writeTimeout = 30 * time.Second
)

// tailLimits apply to each interval. They bound the work of a tail whose filter rarely matches.
var tailLimits = limits{64 << 20, pageLimits.time}

// flushingWriter sends each write to the browser.
type flushingWriter struct {
	w       http.ResponseWriter
	written bool
}

func (f *flushingWriter) Write(p []byte) (int, error) {
	control := http.NewResponseController(f.w)
	_ = control.SetWriteDeadline(time.Now().Add(writeTimeout)) // a server without deadlines still works
	f.written = true
	n, err := f.w.Write(p)
	if err == nil {
		err = control.Flush()
	}
	_ = control.SetWriteDeadline(time.Time{})
	return n, err
}

// event is the data of a server-sent event.
type event struct {
	HTML  string `json:"html"`
	After string `json:"after,omitempty"` // the cut at which a tail resumes
	// Skipped is the number of offsets that a tail has passed over since it began. Note says so in words.
	Skipped string `json:"skipped,omitempty"`
	Note    string `json:"note,omitempty"`
	Done    bool   `json:"done,omitempty"`
}

func sendEvent(w http.ResponseWriter, e event, content templ.Component) error {
	html, err := web.Render(w, content)
	if err != nil {
		return err
	}
	e.HTML = html
	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("X-Accel-Buffering", "no") // nginx would hold the events back
	var data strings.Builder
	encoder := json.NewEncoder(&data)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(e) // every event can be encoded
	_, err = fmt.Fprintf(&flushingWriter{w: w}, "data: %s\n", data.String())
	return err
}

// search sends the page so far at each progressInterval, so the browser can stop and later continue at any event.
func (p *pages) search(w http.ResponseWriter, r *web.Request) error {
	v, err := parseView(r)
	if err != nil {
		return err
	}
	rd, err := p.open(r, v, streamTimeouts)
	if err != nil {
		return err
	}
	s := newSelection(rd)
	send := func(done bool) error {
		return sendEvent(w, event{Done: done}, searched(r, newResult(r, s, recordsURL(v.topic)), done))
	}
	var sent time.Time
	s.onBatch = func() error {
		if time.Since(sent) < progressInterval {
			return nil
		}
		defer func() { sent = time.Now() }()
		return send(false)
	}
	if s.run(r.Context()) == nil { // it fails only if the browser has left
		_ = send(true)
	}
	return nil
}

// liveTail is the state of a tail between two intervals.
type liveTail struct {
	view
	topicID [16]byte
	skipped int64
}

// tail sends the newest records since its last event. It does not read the others, and only counts their offsets.
func (p *pages) tail(w http.ResponseWriter, r *web.Request) error {
	v, err := parseView(r)
	if err != nil {
		return err
	}
	v.from, v.until, v.before, v.limits = admin.Position{}, time.Time{}, nil, tailLimits
	t := liveTail{view: v}
	_, _ = fmt.Sscan(r.Param("skipped"), &t.skipped) // the count from before a pause; 0 without one
	for first := true; ; first = false {
		rows, problems, err := t.next(p, r)
		if err != nil && first {
			return err
		}
		e := event{After: t.after.String(), Done: endsTail(cmp.Or(err, problems))}
		if t.skipped > 0 {
			e.Skipped = web.ID(t.skipped)
			e.Note = "Skipped about " + web.Count(t.skipped, "record", "records") + ", because the topic is faster than you can read."
		}
		if sendEvent(w, e, tailed(r, v, rows, cmp.Or(err, problems))) != nil || e.Done {
			return nil
		}
		select {
		case <-time.After(tailInterval):
		case <-r.Context().Done():
			return nil
		}
	}
}

// endsTail reports whether an error lasts. The client is closed when the user logs out.
func endsTail(err error) bool {
	return web.IsDenied(err) || errors.Is(err, kgo.ErrClientClosed) || errors.Is(err, errRecreated) || errors.As(err, new(missingTopicError))
}

// next returns the new rows, and the errors of single partitions.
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
	s.backward = true
	if err := s.run(r.Context()); err != nil {
		return nil, nil, err
	}
	_, after := s.cuts()
	for i, sh := range s.shares {
		if sh.placed && s.cursors[i].err != nil && sh.high == sh.origin { // nothing was read, so the next interval tries again
			after[i] = sh.low
		} else {
			t.skipped += sh.high - sh.low
		}
	}
	t.after = after
	return s.ordered(), web.Explained(r, "consume", s.problems()), nil
}
