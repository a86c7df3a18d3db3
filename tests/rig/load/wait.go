// Package load has what the clients of tests/faults/processes and tests/faults/nodes share: waiting, a clock without the stalls of the
// machine, and clients that change and watch metadata.
package load

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// Healing is the time after which a cluster that has not recovered counts as hung.
const Healing = 2 * time.Minute

// Await calls f until it returns no error, and returns the last error after the limit.
func Await(limit time.Duration, what string, f func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	last := errors.New("no answer")
	for {
		once, cancel := context.WithTimeout(ctx, 5*time.Second)
		err := f(once)
		cancel()
		if err == nil {
			return nil
		}
		if ctx.Err() == nil {
			last = err
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("waited %v for %s: %w", limit, what, last)
		case <-tick.C:
		}
	}
}

// Pause waits for a time, or until ctx ends.
func Pause(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}
