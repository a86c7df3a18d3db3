package telemetry

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
)

type receiver func(*http.Request) (*http.Response, error)

func (r receiver) RoundTrip(req *http.Request) (*http.Response, error) { return r(req) }

// A receiver gives the same answer to the first three requests, and accepts the fourth.
func TestAnswersOfAReceiver(t *testing.T) {
	partial := appendBytes(nil, 1, appendBytes([]byte{1 << 3, 7}, 2, []byte("too old")))
	const growing = 500*time.Millisecond + time.Second + 2*time.Second
	for _, c := range []struct {
		status             int // 0 = the connection fails
		retryAfter         string
		body               []byte
		requests           int
		least              time.Duration // until the last request
		lost, rejectedData int64
	}{
		{status: 200, requests: 1}, {status: 200, body: partial, requests: 1, rejectedData: 7}, {status: 200, body: []byte("{}"), requests: 1},
		{status: 400, requests: 1, lost: 1}, {status: 401, requests: 1, lost: 1}, {status: 413, requests: 1, lost: 1}, {status: 500, retryAfter: "1", requests: 1, lost: 1},
		{status: 302, requests: 1, lost: 1}, {status: 307, requests: 1, lost: 1},
		{status: 0, requests: 4, least: growing}, {status: 502, requests: 4, least: growing}, {status: 504, requests: 4, least: growing},
		{status: 503, retryAfter: "soon", requests: 4, least: growing}, {status: 429, retryAfter: "20", requests: 4, least: time.Minute},
		{status: 503, retryAfter: "Sat, 01 Jan 2000 00:02:00 GMT", requests: 4, least: 2 * time.Minute},
		{status: 503, retryAfter: "99999999999999999999", requests: 1, lost: 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			began, requests, last := time.Now(), 0, time.Duration(0)
			f := NewForwarder("http://collector.invalid/v1/metrics", [][2]string{{"x-key", "secret"}}, zap.NewNop())
			f.client.Transport = receiver(func(req *http.Request) (*http.Response, error) {
				requests, last = requests+1, time.Since(began)
				if sent, _ := io.ReadAll(req.Body); req.Header.Get("X-Key") != "secret" || !bytes.Contains(sent, []byte("the metrics")) {
					t.Errorf("%d: request with %v and %q", c.status, req.Header, sent)
				}
				switch {
				case requests > 3:
					return &http.Response{StatusCode: 200, Body: io.NopCloser(strings.NewReader(""))}, nil
				case c.status == 0:
					return nil, errors.New("connection refused")
				}
				return &http.Response{StatusCode: c.status, Body: io.NopCloser(bytes.NewReader(c.body)),
					Header: http.Header{"Retry-After": {c.retryAfter}, "Location": {"http://other.invalid/"}}}, nil
			})
			f.add(Client{}, appendBytes(nil, 1, appendBytes(nil, 2, []byte("the metrics"))))
			time.Sleep(2 * maxRetryAfter)
			f.Close()
			if requests != c.requests || last < c.least || last > 2*c.least || f.Lost.Load() != c.lost || f.Rejected.Load() != c.rejectedData {
				t.Errorf("%+v: %d requests in %v, %d lost, %d rejected", c, requests, last, f.Lost.Load(), f.Rejected.Load())
			}
		})
	}
}
