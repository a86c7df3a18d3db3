package monitor

import (
	"bufio"
	"context"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/klauspost/compress/gzip"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"go.uber.org/zap"
)

// maxClientDelay is the total time that a response may wait for its client while another request waits.
// It is well below the 10 s after which Prometheus gives up.
const maxClientDelay = 3 * time.Second

// scrapes serves a page of metrics, one request at a time.
type scrapes struct {
	page    func(*http.Request, *bufio.Writer) error
	running chan struct{} // has an element while a request is served

	mu      sync.Mutex          // guards the fields below
	client  http.ResponseWriter // of the request that is served; nil if there is none
	delay   time.Duration       // time of the finished writes to this client
	writing time.Time           // start of the write in progress; zero if there is none
}

func newScrapes(page func(*http.Request, *bufio.Writer) error) *scrapes {
	return &scrapes{page: page, running: make(chan struct{}, 1)}
}

// newMetricsScrapes returns the handler of /metrics.
func newMetricsScrapes(sources []Source, log *zap.Logger) *scrapes {
	process := newProcessMetrics(log, collectors.NewGoCollector())
	return newScrapes(func(r *http.Request, out *bufio.Writer) error {
		if _, err := process.write(out, func(string) bool { return true }); err != nil {
			return err
		}
		return writePage(r.Context(), out, sources)
	})
}

// ServeHTTP implements http.Handler.
func (s *scrapes) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if !s.begin(r.Context(), w) {
		panic(http.ErrAbortHandler)
	}
	defer s.end()
	w.Header().Set("Content-Type", "text/plain; version=0.0.4; charset=utf-8")
	var err error
	if acceptsGzip(r) {
		w.Header().Set("Content-Encoding", "gzip")
		compressed, _ := gzip.NewWriterLevel(s, gzip.BestSpeed) // it fails only for an invalid level
		if err = s.writeAll(r, compressed); err == nil {
			err = compressed.Close()
		}
	} else {
		err = s.writeAll(r, s)
	}
	if err != nil {
		panic(http.ErrAbortHandler) // so that a client cannot take a part of the page for all of it
	}
}

func acceptsGzip(r *http.Request) bool {
	for item := range strings.SplitSeq(strings.ReplaceAll(r.Header.Get("Accept-Encoding"), " ", ""), ",") {
		if name, weight, weighted := strings.Cut(item, ";q="); name == "gzip" {
			return !weighted || strings.Trim(weight, "0.") != ""
		}
	}
	return false
}

func (s *scrapes) writeAll(r *http.Request, to io.Writer) error {
	out := bufio.NewWriterSize(to, 64<<10)
	if err := s.page(r, out); err != nil {
		return err
	}
	return out.Flush()
}

// begin waits until no other request is served. It returns false if the client leaves first.
func (s *scrapes) begin(ctx context.Context, w http.ResponseWriter) bool {
	for {
		select {
		case s.running <- struct{}{}:
			s.mu.Lock()
			defer s.mu.Unlock()
			s.client, s.delay = w, 0
			return true
		case <-ctx.Done():
			return false
		case <-time.After(maxClientDelay / 10):
			s.dropSlowClient()
		}
	}
}

func (s *scrapes) end() {
	s.mu.Lock()
	s.client = nil
	s.mu.Unlock()
	<-s.running
}

// dropSlowClient ends the running request if its client reads too slowly.
func (s *scrapes) dropSlowClient() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.writing.IsZero() && s.delay+time.Since(s.writing) > maxClientDelay {
		_ = http.NewResponseController(s.client).SetWriteDeadline(time.Now()) // it fails only if the connection is closed
	}
}

// Write writes to the client of the running request, and measures how long this takes.
func (s *scrapes) Write(b []byte) (int, error) {
	s.mu.Lock()
	client := s.client
	s.writing = time.Now()
	s.mu.Unlock()
	n, err := client.Write(b)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.delay, s.writing = s.delay+time.Since(s.writing), time.Time{}
	return n, err
}
