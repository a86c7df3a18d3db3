package node

import (
	"context"
	"errors"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/conn"
)

// ending is the way in which a node ends.
type ending int

const (
	stopped            ending = iota // hand the leaderships over, answer the remaining requests, flush the logs
	stoppedWithCluster               // the same without the hand-over
	abandoned                        // after a failed start: leave the quorum, but write nothing to the logs of topics
	killed                           // as in a crash
)

func (e ending) clean() bool { return e == stopped || e == stoppedWithCluster }

// leaveTimeout limits each wait for clients and other nodes during a clean shutdown. After a timeout, the shutdown
// continues, and the logs are closed.
const leaveTimeout = 10 * time.Second

// Stop shuts the node down. It closes the client connections first, then the quorum, and the logs
// last. If this node is the active controller, it resigns while its ports are still open. So the other
// controllers learn immediately that they must elect a new leader.
//
// The first call of Stop, StopWithCluster or Kill decides how the node ends; the others wait for it.
func (n *Node) Stop() error { return n.end(stopped) }

// StopWithCluster is like Stop, but moves no leaderships, because the other nodes stop too.
func (n *Node) StopWithCluster() error { return n.end(stoppedWithCluster) }

// Kill ends the node without a hand-over and without flushing, so that the next start recovers the logs as after a crash.
// Operations that are under way may still finish, unless the caller has cut off the node's file system and network.
// A Stop that has begun no longer waits for the hand-over or for requests.
func (n *Node) Kill() {
	n.kill()
	_ = n.end(killed)
}

// onEnd adds a closer. It runs before those of the parts that were created earlier.
func (n *Node) onEnd(closer func(ending) error) { n.closers = append(n.closers, closer) }

// onAnyEnd adds a closer that does the same for each ending, and cannot fail.
func (n *Node) onAnyEnd(closer func()) {
	n.onEnd(func(ending) error {
		closer()
		return nil
	})
}

// background runs a function until the node ends.
func (n *Node) background(run func(context.Context)) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		run(ctx)
	}()
	n.onAnyEnd(func() {
		cancel()
		<-done
	})
}

// brokenWait limits the end of a node after a broken invariant, because the panic may have left a lock held.
const brokenWait = 2 * time.Second

func (n *Node) end(how ending) error {
	if n.ending.Swap(true) { // a wait in sync.Once would stop the clock of a testing/synctest bubble
		<-n.ended
		return n.endErr
	}
	defer close(n.ended)
	n.serving.Store(false)
	if !n.broken.Load() {
		n.endErr = n.runClosers(how)
		return n.endErr
	}
	done := make(chan error, 1)
	go func() { done <- n.runClosers(killed) }()
	select {
	case n.endErr = <-done:
	case <-time.After(brokenWait):
		n.endErr = errors.New("parts of the node did not stop after an invariant violation")
	}
	return n.endErr
}

func (n *Node) runClosers(how ending) error {
	var errs []error
	for _, closer := range slices.Backward(n.closers) {
		errs = append(errs, closer(how))
	}
	return errors.Join(errs...)
}

func (n *Node) handOver(how ending) error {
	if how == stopped && n.cfg.Values.Bool(prop.ControlledShutdownEnable) {
		if n.Err() == nil {
			n.broker.UnlessHung(func() { n.broker.DrainQueues(n.mayHandOver) })
		} else {
			n.broker.SkipTransfers()
		}
		n.broker.HandOver(n.mayHandOver)
	}
	return nil
}

// quorumFailed ends a node whose metadata log has failed. An active controller then never learns of its successor, so its
// broker cannot hand over. The successor moves the leaderships as soon as the ports are closed.
func (n *Node) quorumFailed(err error) {
	if n.leadsQuorum.Load() {
		n.giveUpHandOver(errors.New("the metadata log of this active controller has failed"))
	}
	n.fail(err)
}

// drainContext returns the time that requests get to finish.
func (n *Node) drainContext(how ending) (context.Context, context.CancelFunc) {
	var limit time.Duration
	switch how {
	case stopped:
		limit = leaveTimeout
	case stoppedWithCluster: // a request that waits for a follower or the quorum will never finish
		limit = time.Second
	}
	return context.WithTimeout(n.killed, limit)
}

// closeServer closes the ports and connections of one role.
func (n *Node) closeServer(s *conn.Server, how ending) error {
	if !how.clean() {
		return s.Close()
	}
	ctx, cancel := n.drainContext(how)
	defer cancel()
	if err := s.Shutdown(ctx); how != stoppedWithCluster {
		return err
	}
	return nil // unanswered requests are expected, and the data is complete
}

func (n *Node) closeBrokerListeners(how ending) error {
	n.broker.UnlessHung(func() {
		if err := n.closeServer(n.listeners.server, how); err != nil {
			n.log.Named(brokerLogger).Warn("Closed connections with requests still in flight", zap.Error(err))
		}
	})
	return nil
}

// hungQuorumWait is the time that the metadata log gets to close after a log directory was found to hang.
const hungQuorumWait = 2 * time.Second

// closeQuorum ends the node's part in the quorum. The metadata log may be on the same disk as a log directory that hangs.
func (n *Node) closeQuorum(how ending) error {
	end := n.controller.Close
	if how == killed {
		end = n.controller.Kill
	}
	if n.broker == nil {
		return n.folders.disk.unlessHangs(end)
	}
	closed := make(chan error, 1)
	n.broker.UnlessHung(func() { closed <- n.folders.disk.unlessHangs(end) })
	select {
	case err := <-closed:
		return err
	case <-time.After(hungQuorumWait):
		return errors.New("the metadata log was not closed, because a disk does not answer")
	}
}
