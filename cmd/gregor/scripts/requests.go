package scripts

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/cmd/gregor/client/offsets"
	"github.com/gregorbroker/gregor/internal/parallel"
	"github.com/gregorbroker/gregor/internal/sleep"
)

// eachShard sends the parts of a request to the brokers that are responsible for them. It calls `answered` for each
// response, and `failed` for each part without one. kadm instead drops these parts, and a whole response if one entry
// of it is not authorized.
func eachShard[Req kmsg.Request, Resp kmsg.Response](ctx context.Context, cl *kgo.Client, req Req, answered func(kgo.BrokerMetadata, Resp), failed func(Req, error)) {
	for parts, end := []Req{req}, time.Now().Add(coordinatorLimit); len(parts) > 0; parts = parts[1:] {
		for _, shard := range cl.RequestSharded(ctx, parts[0]) {
			switch {
			case shard.Err == nil:
				answered(shard.Meta, shard.Resp.(Resp))
			case errors.Is(shard.Err, kerr.CoordinatorNotAvailable) && time.Now().Before(end) && pause(ctx):
				parts = append(parts, shard.Req.(Req))
			default:
				failed(shard.Req.(Req), shard.Err)
			}
		}
	}
}

// coordinatorLimit is how long eachShard waits for a coordinator. The first request for a group in a new cluster
// creates the coordinators' topic, and the client does not repeat it.
const coordinatorLimit = 10 * time.Second

// pause waits before a request is repeated. It returns false if the context ends.
func pause(ctx context.Context) bool {
	return sleep.For(ctx, 100*time.Millisecond)
}

// resultOf returns the error that a response has for a key, or an error if the response lacks the key.
func resultOf[K comparable](results map[K]error, key K) error {
	if err, ok := results[key]; ok {
		return err
	}
	return offsets.ErrNoAnswer
}

// concurrentRequests is the number of requests that `concurrently` keeps in flight.
const concurrentRequests = 32

// concurrently returns the result and the error of ask for each name. It is for requests that name one thing each.
func concurrently[T any](ctx context.Context, names []string, ask func(name string) (T, error)) ([]T, []error) {
	results, errs := make([]T, len(names)), make([]error, len(names))
	parallel.For(concurrentRequests, len(names), func(i int) {
		errs[i] = context.Cause(ctx)
		if errs[i] == nil {
			results[i], errs[i] = ask(names[i])
		}
	})
	return results, errs
}
