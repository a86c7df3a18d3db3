// Package load contains the clients that run while a test injects faults. They record what they see, for tests/history.
//
// A Producer sends numbered records, and Producer.Transact runs a transaction. A History stores and checks the sends to one
// topic. Metadata changes and watches the cluster's metadata. Stalls measures the pauses of the machine.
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
