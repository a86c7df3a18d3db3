package node

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/internal/chans"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/ids"
)

const (
	// voterTestLifetime is the time for which checks share the result of one test.
	voterTestLifetime = 500 * time.Millisecond
	// runningVoterTime is the time after its last fetch for which a voter counts as running. It covers three fetches.
	runningVoterTime = 1500 * time.Millisecond
)

// voterLinks tests the connections from this voter to the others. Followers use them only in an election.
type voterLinks struct {
	n       *Node
	running context.Context // ends with the node

	mu    sync.Mutex
	tests map[ids.NodeID]*voterTest // the latest for each voter
}

// voterTest is one attempt to connect to a voter.
type voterTest struct {
	address string
	began   time.Time
	// grace is the time for which an unfinished test counts as passed. A distant voter never answers within probeTime.
	grace time.Duration

	done  chan struct{} // is closed when the fields below are set
	ended time.Time
	err   error
}

// check returns an error if this node cannot connect to a running voter. A voter that is down fails its own check.
func (l *voterLinks) check(ctx context.Context) error {
	tests, failed := l.refresh(l.n.controller.OtherVoters()), map[ids.NodeID]error{}
	for id, t := range tests {
		if err := t.await(ctx); err != nil {
			failed[id] = err
		}
	}
	if len(failed) == 0 {
		return nil
	}
	running, err := l.n.runningNodes(ctx, runningVoterTime)
	if err != nil {
		return fmt.Errorf("the active controller does not answer: %w", err)
	}
	for _, id := range slices.Sorted(maps.Keys(failed)) {
		if slices.Contains(running, id) {
			return fmt.Errorf("controller %d cannot connect to controller %d at %s: %s; the next election needs this link, "+
				"so check the firewalls and advertised.listeners", l.n.cfg.ID, id, tests[id].address, linkError(failed[id]))
		}
	}
	return nil
}

// refresh returns a running or recent test for each voter.
func (l *voterLinks) refresh(addresses map[ids.NodeID]string) map[ids.NodeID]*voterTest {
	l.mu.Lock()
	defer l.mu.Unlock()
	tests := map[ids.NodeID]*voterTest{}
	for id, address := range addresses {
		switch last := l.tests[id]; {
		case last == nil || last.address != address:
			tests[id] = l.begin(address, 0)
		case !chans.IsClosed(last.done) || time.Since(last.ended) < voterTestLifetime:
			tests[id] = last
		case last.err != nil:
			tests[id] = l.begin(address, 0)
		default:
			tests[id] = l.begin(address, 2*last.ended.Sub(last.began))
		}
	}
	l.tests = tests
	return tests
}

func (l *voterLinks) begin(address string, grace time.Duration) *voterTest {
	t := &voterTest{address: address, began: time.Now(), grace: grace, done: make(chan struct{})}
	go func() {
		t.err = l.connect(address)
		t.ended = time.Now()
		close(t.done)
	}()
	return t
}

// connect stops before the login, because a polled check would fill the other node's audit log.
func (l *voterLinks) connect(address string) error {
	ctx, cancel := context.WithTimeout(l.running, linkTestTime)
	defer cancel()
	d := l.n.dialer(l.n.cfg.ControllerNames[0], linkTestTime)
	handshakeIsLogin := d.Security != nil && d.Security.ClientTLS != nil && d.Security.Login == nil
	if handshakeIsLogin {
		d.Security = nil
	} else if d.Security != nil {
		d.Security = &conn.Security{ClientTLS: d.Security.ClientTLS}
	}
	nc, err := d.Dial(ctx, address)
	if err != nil {
		return err
	}
	defer nc.Close()
	if !handshakeIsLogin {
		_, err = conn.NewExchange(nc, "gregor-link-test").Do(ctx, kmsg.NewPtrApiVersionsRequest())
	}
	return err
}

func (t *voterTest) await(ctx context.Context) error {
	select {
	case <-t.done:
	case <-time.After(probeTime - time.Since(t.began)):
	case <-ctx.Done():
	}
	switch {
	case chans.IsClosed(t.done):
		return t.err
	case time.Since(t.began) < t.grace:
		return nil
	}
	return context.DeadlineExceeded
}
