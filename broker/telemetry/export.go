package telemetry

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"net/url"
	"strconv"
	"time"

	collectorpb "go.opentelemetry.io/proto/slim/otlp/collector/metrics/v1"
	"google.golang.org/protobuf/proto"
)

// maxResponse is the most bytes of a response that are read.
const maxResponse = 64 << 10

// outcome is the result of one request, by the rules of the OTLP specification, section "OTLP/HTTP Response".
type outcome struct {
	err       error         // nil if the receiver has accepted the message or a part of it
	retryable bool          // the same message may be sent again
	wait      time.Duration // Retry-After
	rejected  int64         // data points that the receiver has refused in a partial success
	warning   string        // the text of a partial success
}

// newExportClient returns a client that follows only redirects that repeat the message at the same
// server. Others would lose the message, or show the headers with their secrets to another server.
func newExportClient() *http.Client {
	return &http.Client{Timeout: forwardTimeout, CheckRedirect: func(next *http.Request, earlier []*http.Request) error {
		if first := earlier[0].URL; next.Method != http.MethodPost || next.URL.Scheme != first.Scheme || next.URL.Host != first.Host || len(earlier) > 5 {
			return http.ErrUseLastResponse
		}
		return nil
	}}
}

// export sends a message once.
func (f *Forwarder) export(ctx context.Context, message []byte) outcome {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, f.url, bytes.NewReader(message))
	if err != nil {
		return outcome{err: withoutURL(err)}
	}
	req.Header.Set("User-Agent", "gregor")
	for name, values := range f.headers {
		req.Header[name] = values
	}
	req.Host = f.headers.Get("Host")
	req.Header.Set("Content-Type", "application/x-protobuf")
	resp, err := f.client.Do(req)
	if err != nil {
		return outcome{err: withoutURL(err), retryable: true}
	}
	defer resp.Body.Close()
	body, _ := io.ReadAll(io.LimitReader(resp.Body, maxResponse)) // the status alone decides about the message
	return outcomeOf(resp, body, time.Now())
}

// withoutURL removes the URL from an error, because its query may have a secret.
func withoutURL(err error) error {
	if e, ok := errors.AsType[*url.Error](err); ok {
		return e.Err
	}
	return err
}

func outcomeOf(resp *http.Response, body []byte, now time.Time) (o outcome) {
	switch code := resp.StatusCode; {
	case code/100 == 2:
		var response collectorpb.ExportMetricsServiceResponse
		_ = proto.Unmarshal(body, &response) // a body that cannot be read reports no rejection
		partial := response.GetPartialSuccess()
		return outcome{rejected: int64(min(uint64(partial.GetRejectedDataPoints()), math.MaxInt32)), warning: cut(partial.GetErrorMessage())}
	case code == http.StatusUnauthorized || code == http.StatusForbidden: // the body may repeat the secret
		return outcome{err: fmt.Errorf("HTTP status %d: correct gregor.client.metrics.otlp.headers", code)}
	case code == http.StatusTooManyRequests || code >= http.StatusBadGateway && code <= http.StatusGatewayTimeout:
		o.retryable, o.wait = true, retryAfter(resp.Header.Get("Retry-After"), now)
	}
	o.err = fmt.Errorf("HTTP status %d", resp.StatusCode)
	_ = eachNested(body, []int{2}, func(statusMessage []byte) error { // a proxy's body is not a Status message
		o.err = fmt.Errorf("HTTP status %d: %s", resp.StatusCode, cut(string(statusMessage)))
		return nil
	})
	return o
}

// maxRetryAfter limits the pause that a receiver can ask for.
const maxRetryAfter = time.Hour

// retryAfter reads a number of seconds or a date. It returns 0 for other texts.
func retryAfter(text string, now time.Time) time.Duration {
	if seconds, err := strconv.ParseUint(text, 10, 31); err == nil || errors.Is(err, strconv.ErrRange) {
		return min(time.Duration(seconds)*time.Second, maxRetryAfter)
	}
	if at, err := http.ParseTime(text); err == nil {
		return min(max(at.Sub(now), 0), maxRetryAfter)
	}
	return 0
}
