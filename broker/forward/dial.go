package forward

import (
	"context"
	"fmt"
	"time"

	"github.com/gregorbroker/gregor/internal/chans"
	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/conn/failure"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// dialFor connects to the leader for a request. The attempt gets conn.SetUpTime even if the request ends sooner, so
// that the next request finds the connection. It is cancelled when the leader changes, because a paused node accepts
// connections but never answers. The caller holds dialLock, which the attempt releases.
func (c *Client) dialFor(request context.Context, leader ids.LeaderAndEpoch, changed <-chan struct{}) error {
	began, result := time.Now(), make(chan error, 1)
	extended := &extendedContext{context.WithoutCancel(request), request, make(chan struct{})}
	ctx, cancel := context.WithCancel(extended)
	go extended.endAfter(ctx, conn.SetUpTime)
	go func() {
		select {
		case <-changed:
			cancel()
		case <-ctx.Done():
		}
	}()
	go func() {
		defer cancel()
		err := c.dial(ctx, leader)
		<-c.dialLock
		if request.Err() != nil && failure.IsRefusal(err) {
			c.record(nil, fmt.Errorf("controller %d: %w", leader.Leader, err))
		}
		result <- err
	}()
	select {
	case err := <-result:
		return err
	case <-request.Done():
	}
	if time.Since(began) >= conn.SetUpTime { // the attempt ends too, and its error names the step that hangs
		return <-result
	}
	return fmt.Errorf("the connection is not open yet: %w", request.Err())
}

// extendedContext ends with the error of a request's context, but may end later.
type extendedContext struct {
	context.Context // has the values of request
	request         context.Context
	done            chan struct{}
}

func (x *extendedContext) Done() <-chan struct{} { return x.done }

func (x *extendedContext) Err() error {
	if chans.IsClosed(x.done) {
		return x.request.Err()
	}
	return nil
}

// endAfter ends x when both the time has passed and the request has ended. It gives up when inUse ends.
func (x *extendedContext) endAfter(inUse context.Context, least time.Duration) {
	sleep.For(inUse, least)
	select {
	case <-x.request.Done():
		close(x.done)
	case <-inUse.Done():
	}
}
