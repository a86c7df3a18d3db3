// Package moves moves replicas between brokers, and between the disks of a broker.
// It sends only Kafka's requests, and keeps no state outside the cluster.
//
//	survey.go     describes the cluster for the planner, controller/balance
//	job.go        plans one command, and plans again until its goal is reached
//	proposal.go   finds the moves that are in the way of a plan, and the obstacles that last
//	preview.go    describes a proposal without running it
//	run.go        starts the moves of a plan, and watches them
//	disk_moves.go does the same for moves between the disks of a broker
//	remaining.go  derives from the cluster what the jobs have left to do
//	throttles.go  sets and removes throttles, and recognizes those of an earlier run
package moves

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tools/admin"
)

const (
	// requestTimeoutMs is the time that the controller gets for a request.
	requestTimeoutMs = 10_000
	// BriefRetry limits the retries of a command that has not changed anything.
	BriefRetry = 3 * time.Second
	// longRetry limits the retries while moves run. It is long enough for the election of another controller.
	longRetry = 2 * time.Minute
)

// Session sends all requests to one broker, until one fails. Brokers learn of a change at different moments, so
// answers of several brokers could show an older state after a newer one.
type Session struct {
	cl     *kgo.Client
	via    int32   // the broker that gets the requests
	failed bool    // the next request needs another broker
	live   []int32 // when via was chosen
}

// Open returns a session, or an error if the cluster does not answer.
func Open(ctx context.Context, cl *kgo.Client) (*Session, error) {
	s := &Session{cl: cl, via: -1}
	return s, s.chooseBroker(ctx)
}

// chooseBroker selects the live broker after the current one.
func (s *Session) chooseBroker(ctx context.Context) error {
	resp, err := admin.Metadata(ctx, s.cl, []string{})
	if err != nil {
		return err
	}
	live := admin.ClusterOf(resp).IDs()
	if len(live) == 0 {
		return errors.New("the cluster has no live broker")
	}
	next := live[0]
	for _, id := range live {
		if id > s.via {
			next = id
			break
		}
	}
	s.via, s.failed, s.live = next, false, live
	return nil
}

// Live returns the brokers that were not fenced when the session last chose its broker.
func (s *Session) Live() []int32 { return s.live }

// Request implements kmsg.Requestor.
func (s *Session) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	if s.failed {
		if err := s.chooseBroker(ctx); err != nil {
			return nil, err
		}
	}
	return s.cl.Broker(int(s.via)).Request(ctx, req)
}

// Retry calls do() until it succeeds, fails for good, or has failed for the time `limit`.
func (s *Session) Retry(ctx context.Context, limit time.Duration, do func() error) error {
	var end time.Time
	var last error
	for delay := 20 * time.Millisecond; ; delay = min(2*delay, time.Second) {
		err := do()
		if err == nil {
			return nil
		}
		if s.failed = true; end.IsZero() {
			end = time.Now().Add(limit)
		}
		if ctx.Err() != nil {
			return withLastAnswer(context.Cause(ctx), last)
		}
		last = err
		if IsPermanent(err) || time.Now().After(end) {
			return err
		}
		if err := admin.Pause(ctx, delay); err != nil {
			return withLastAnswer(err, last)
		}
	}
}

// withLastAnswer adds the error of the last complete attempt to a timeout.
func withLastAnswer(ended, last error) error {
	if last == nil || !errors.Is(ended, context.DeadlineExceeded) {
		return ended
	}
	return fmt.Errorf("%w (%w)", last, ended)
}

// IsPermanent reports whether a broker has returned an error that a retry does not fix.
func IsPermanent(err error) bool {
	var k *kerr.Error
	return errors.As(err, &k) && !k.Retriable
}

// EachBroker calls do() for all brokers at the same time. It returns the results of those that succeed, and the errors
// of the others.
func EachBroker[T any](s *Session, brokers []int32, do func(id int32, broker kmsg.Requestor) (T, error)) (map[int32]T, error) {
	results, errs := make([]T, len(brokers)), make([]error, len(brokers))
	var wg sync.WaitGroup
	for i, id := range brokers {
		wg.Go(func() { results[i], errs[i] = do(id, s.cl.Broker(int(id))) })
	}
	wg.Wait()
	out := map[int32]T{}
	for i, id := range brokers {
		if errs[i] != nil {
			errs[i] = fmt.Errorf("broker %d: %w", id, errs[i])
		} else {
			out[id] = results[i]
		}
	}
	return out, errors.Join(errs...)
}
