package conn

import (
	"context"
	"errors"
	"net"
	"time"
)

const (
	// connectInterval is the time after which another attempt to connect begins beside those that have no answer.
	connectInterval = 500 * time.Millisecond
	// laterAttemptTimeout limits each attempt except the first, and so their number.
	laterAttemptTimeout = 6 * connectInterval
)

// connectRepeatedly returns the first result of several attempts to connect. Each attempt resolves the name again: a name
// may still lead to the former address of a restarted node, where nothing answers. After an outage, a new attempt
// also succeeds long before TCP repeats an old one.
func connectRepeatedly(ctx context.Context, connect ConnectFunc, address string) (net.Conn, error) {
	type result struct {
		nc  net.Conn
		err error
	}
	results := make(chan result)
	attempts, stop := context.WithCancel(ctx)
	defer stop()
	returned := make(chan struct{})
	defer close(returned)
	deliver := func(nc net.Conn, err error) {
		select {
		case results <- result{nc, err}:
		case <-returned:
			if err == nil {
				nc.Close()
			}
		}
	}
	go func() { deliver(connect(attempts, address)) }()
	tick := time.NewTicker(connectInterval)
	defer tick.Stop()
	for {
		select {
		case r := <-results:
			return r.nc, r.err
		case <-tick.C:
			go func() {
				once, cancel := context.WithTimeout(attempts, laterAttemptTimeout)
				defer cancel()
				if nc, err := connect(once, address); err == nil || !IsTimeout(err) && once.Err() == nil {
					deliver(nc, err)
				}
			}()
		}
	}
}

// IsTimeout reports whether err is or wraps the timeout of a network operation.
func IsTimeout(err error) bool {
	slow, ok := errors.AsType[net.Error](err)
	return ok && slow.Timeout()
}
