package telemetry

import (
	"context"
	"math/rand/v2"
	"net/http"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/internal/backoff"
	"github.com/gregorbroker/gregor/internal/sleep"
)

const (
	maxQueued      = 1000                   // messages that wait for the receiver
	maxQueuedBytes = 64 << 20               // bytes of these messages
	forwardTimeout = 10 * time.Second       // time limit for one request
	forwardWarning = time.Minute            // least time between two warnings
	firstBackoff   = 500 * time.Millisecond // pause after a failure; it doubles with each further one
	maxBackoff     = 30 * time.Second
	maxRetryTime   = 5 * time.Minute // time after which a message is given up
)

// Forwarder sends the metrics of clients to a receiver for OTLP, the protocol of OpenTelemetry, over HTTP.
// It sends one message after the other. If the receiver refuses a message, or fails for so long that the
// queue is full, messages are lost.
type Forwarder struct {
	Lost     atomic.Int64 // messages
	Rejected atomic.Int64 // data points of messages that the receiver has accepted in part

	url     string
	headers http.Header
	client  *http.Client
	warned  time.Time // used only by run
	log     *zap.Logger
	queue   chan []byte
	bytes   atomic.Int64 // bytes of the messages in the queue
	stop    context.CancelFunc
	done    chan struct{}
}

// NewForwarder returns a running Forwarder for a URL such as http://collector:4318/v1/metrics.
// Each request has the given headers, which are pairs of name and value.
func NewForwarder(url string, headers [][2]string, log *zap.Logger) *Forwarder {
	ctx, stop := context.WithCancel(context.Background())
	f := &Forwarder{url: url, headers: http.Header{}, client: newExportClient(), log: log, queue: make(chan []byte, maxQueued), stop: stop, done: make(chan struct{})}
	for _, h := range headers {
		f.headers.Add(h[0], h[1])
	}
	go f.run(ctx)
	return f
}

// Close stops the Forwarder. Messages that still wait are lost.
func (f *Forwarder) Close() {
	if f != nil {
		f.stop()
		<-f.done
	}
}

// add sends a message later. It does not block and does not keep the slice.
func (f *Forwarder) add(who Client, data []byte) {
	message, err := withAttributes(data, who)
	if err != nil || len(message) == 0 {
		return // Service.Push has refused invalid metrics before
	}
	size := int64(cap(message))
	if f.bytes.Add(size) <= maxQueuedBytes {
		select {
		case f.queue <- message:
			return
		default:
		}
	}
	f.bytes.Add(-size)
	f.Lost.Add(1)
}

func (f *Forwarder) run(ctx context.Context) {
	defer close(f.done)
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case message := <-f.queue:
			f.bytes.Add(-int64(cap(message)))
			f.send(ctx, message)
		}
	}
}

// send sends one message until the receiver accepts it or refuses it finally, for at most maxRetryTime.
func (f *Forwarder) send(ctx context.Context, message []byte) {
	began := time.Now()
	for attempt := 1; ; attempt++ {
		o := f.export(ctx, message)
		switch {
		case ctx.Err() != nil:
			return
		case o.err == nil:
			if f.Rejected.Add(o.rejected); o.rejected > 0 || o.warning != "" {
				f.warn("gregor.client.metrics.otlp.url has accepted metrics of clients only in part, or with a warning", zap.Int64("rejected", o.rejected), zap.String("reason", o.warning))
			}
			return
		}
		f.warn("metrics of clients could not be sent to gregor.client.metrics.otlp.url", zap.Error(o.err), zap.Bool("retry", o.retryable))
		if o.retryable { // the pause protects the receiver, so it also applies to the next message
			delay := backoff.Delay(firstBackoff, maxBackoff, attempt)
			if !sleep.For(ctx, max(o.wait, delay+rand.N(delay/2))) {
				return
			}
		}
		if !o.retryable || time.Since(began) > maxRetryTime {
			f.Lost.Add(1)
			return
		}
	}
}

func (f *Forwarder) warn(text string, fields ...zap.Field) {
	if time.Since(f.warned) >= forwardWarning {
		f.warned = time.Now()
		f.log.Warn(text, fields...)
	}
}
