package records

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/a-h/templ"

	"github.com/gregorbroker/gregor/tools/console/web"
)

const (
	progressInterval = 250 * time.Millisecond
	// writeTimeout frees the slot of a reader whose browser no longer reads.
	writeTimeout = 30 * time.Second
)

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
	// Skipped is the number of offsets that a tail has passed over since it began. Note says so in words, and names its backlog.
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
