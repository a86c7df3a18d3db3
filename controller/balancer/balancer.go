// Package balancer lets the active controller move replicas by itself (gregor.balance.auto.enable). It has its own goroutine, so that
// neither a plan nor a slow broker delays the controller's loop. It stores nothing: its moves are ordinary reassignments, and the next
// controller knows them by their throttles.
//
// A move is dropped if its partition has changed since the plan. A new active controller plans again, and counts the
// absence of dead brokers from its election.
//
// core.go, plan.go, disks.go and gaps.go decide; this file has the goroutine, the clock and the requests.
package balancer

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/controller/active"
	"github.com/gregorbroker/gregor/controller/balance"
	"github.com/gregorbroker/gregor/controller/decide"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// timeout limits a request to a broker or to the controller's loop.
const timeout = 30 * time.Second

// AskBroker sends one request to a broker.
type AskBroker func(ctx context.Context, b *image.Broker, req kmsg.Request) (kmsg.Response, error)

// Options configure a Balancer. All are required.
type Options struct {
	Self   ids.NodeID
	Config *configs.Values // the static configuration; the cluster's dynamic defaults override it
	Ask    AskBroker
	Logger *zap.Logger
}

// Metrics are all 0 unless this node is the active controller.
type Metrics struct {
	Waiting, Running, Obstacles int
	Paused                      bool
	Failure                     string // why the sizes of the logs could not be read for the last plan
}

// Balancer is safe for concurrent use.
type Balancer struct {
	o       Options
	wake    chan struct{} // buffer of one
	image   atomic.Pointer[image.Image]
	metrics atomic.Pointer[Metrics]
	end     context.CancelFunc
	ended   sync.WaitGroup

	// Only the goroutine uses these.
	active *active.Controller
	began  time.Time
	term   ids.LeaderAndEpoch
	core   *core
}

// New returns a balancer that does nothing before Start.
func New(o Options) *Balancer {
	b := &Balancer{o: o, wake: make(chan struct{}, 1), end: func() {}, began: time.Now()}
	b.image.Store(image.Empty())
	b.metrics.Store(&Metrics{})
	return b
}

// Start starts the goroutine.
func (b *Balancer) Start(controller *active.Controller) {
	ctx, cancel := context.WithCancel(context.Background())
	b.active, b.end = controller, cancel
	b.ended.Go(func() { b.run(ctx) })
}

// Close ends the goroutine. Running moves go on.
func (b *Balancer) Close() {
	b.end()
	b.ended.Wait()
}

// Metrics returns the current metrics.
func (b *Balancer) Metrics() Metrics { return *b.metrics.Load() }

// Publish is an image.Publisher. A setting may turn the balancer on.
func (b *Balancer) Publish(d *image.Delta, img *image.Image) {
	if b.image.Store(img); d.Configs() != nil {
		b.Wake()
	}
}

// Wake must be called after the active controller has changed. It does not block.
func (b *Balancer) Wake() {
	select {
	case b.wake <- struct{}{}:
	default:
	}
}

// run needs no timer while the balancer is off and has left no throttle.
func (b *Balancer) run(ctx context.Context) {
	for {
		s, busy := b.turn(ctx)
		if !sleep.For(ctx, min(time.Second, time.Duration(s.interval)*time.Millisecond)) {
			return
		}
		if !busy {
			select {
			case <-ctx.Done():
				return
			case <-b.wake:
			}
		}
	}
}

func (b *Balancer) now() int64 { return 1 + time.Since(b.began).Milliseconds() }

func (b *Balancer) turn(ctx context.Context) (s settings, busy bool) {
	term, img := b.active.Leader(), b.image.Load()
	v := b.o.Config.Overlay(img.Configs.Of(image.Resource{Type: image.BrokerResource}))
	s = settings{enabled: v.Bool(prop.GregorBalanceAutoEnable), interval: int64(v.Int(prop.GregorBalanceAutoIntervalMs)),
		deadAfter: v.Long(prop.GregorBalanceAutoDeadBrokerTimeoutMs), rate: v.Long(prop.GregorBalanceAutoRate)}
	if term != b.term || b.core == nil {
		b.term, b.core = term, newCore(b.o.Logger)
	}
	defer func(c *core) {
		b.metrics.Store(&Metrics{Waiting: len(c.waiting), Running: c.running + len(c.disks.moves), Obstacles: c.obstacles, Paused: c.pause != "" || c.unread != "",
			Failure: c.unread})
	}(b.core)
	if term.Leader != b.o.Self {
		return s, false
	}
	b.alterDirs(ctx, img, b.core.disks.starting)
	b.core.disks.starting = nil
	step, plan := b.core.turn(img, s, b.now())
	if step != nil {
		var places []balance.DiskMove
		for _, m := range step.Start {
			places = append(places, m.Places...)
		}
		b.alterDirs(ctx, img, places) // a broker that refuses chooses by free space
		b.core.started(b.take(ctx, *step), b.now())
	}
	if plan || b.core.mustLook(b.now()) {
		if dirs, err := b.measure(ctx, img); err == nil {
			b.alterDirs(ctx, img, b.core.watchDisks(dirs, s, b.now()))
			var start []balance.DiskMove
			if b.core.watchGaps(img, dirs, s, b.now()); plan {
				start = b.core.plan(img, dirs, s, b.now())
			}
			brokers := b.core.disks.needRate(dirs)
			if b.core.disks.busy() && b.commit(ctx, func(e *decide.Env) decide.Decision { return decide.ThrottleDisks(e, brokers, s.rate) }) {
				b.core.disks.starting = start
			}
		} else if plan && ctx.Err() == nil {
			b.core.failedToPlan(err, s, b.now())
		}
	}
	return s, s.enabled || step != nil || b.core.disks.busy()
}

// take runs a step on the controller's loop, and returns the moves that have started. The next plan has the others again.
func (b *Balancer) take(ctx context.Context, step decide.BalancerStep) []balance.Move {
	var started []balance.Move
	if b.commit(ctx, func(e *decide.Env) (d decide.Decision) {
		d, started = decide.AutomaticMoves(e, step)
		return d
	}) {
		return started
	}
	return nil
}

// commit makes a decision on the controller's loop, and reports whether it is committed.
func (b *Balancer) commit(ctx context.Context, decision func(*decide.Env) decide.Decision) bool {
	done := make(chan error, 1)
	b.active.Do(func(e *decide.Env) (decide.Decision, error) { return decision(e), nil }, timeout, func(_ kmsg.Response, err error) { done <- err })
	select {
	case <-ctx.Done():
	case err := <-done:
		if err == nil {
			return true
		}
		if !errors.Is(err, active.ErrNotController) {
			b.o.Logger.Warn("The controller did not apply the balancer's change", zap.Error(err))
		}
	}
	return false
}

// alterDirs sends brokers the log directories for some replicas. The next plan shows what has become of them.
func (b *Balancer) alterDirs(parent context.Context, img *image.Image, moves []balance.DiskMove) {
	ctx, cancel := context.WithTimeout(parent, timeout)
	defer cancel()
	var asking sync.WaitGroup
	for id, req := range balance.AlterRequests(moves) {
		if img.Cluster.Broker(ids.NodeID(id)) == nil { // it was unregistered since the plan
			continue
		}
		asking.Go(func() {
			if err := balance.AlterError(b.o.Ask(ctx, img.Cluster.Broker(ids.NodeID(id)), req)); err != nil && parent.Err() == nil {
				b.o.Logger.Warn("A broker did not accept the log directories that the balancer chose; with ACLs, "+
					"the controller's user needs ALTER on the cluster",
					zap.Int32("broker", id), zap.Error(err))
			}
		})
	}
	asking.Wait()
}

// measure asks all running brokers for their log directories.
func (b *Balancer) measure(ctx context.Context, img *image.Image) (logDirs, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	type answer struct {
		id   ids.NodeID
		dirs balance.LogDirs
		err  error
	}
	answers, asked := make(chan answer), 0
	img.Cluster.EachBroker(func(broker *image.Broker) bool {
		if broker.Active() {
			asked++
			go func() {
				resp, err := b.o.Ask(ctx, broker, balance.DescribeRequest())
				var dirs balance.LogDirs
				if err == nil {
					dirs, err = balance.ReadLogDirs(resp.(*kmsg.DescribeLogDirsResponse))
				}
				answers <- answer{broker.ID, dirs, err}
			}()
		}
		return true
	})
	all := logDirs{}
	var failure error
	for range asked {
		a := <-answers
		if all[int32(a.id)] = a.dirs; a.err != nil {
			failure = fmt.Errorf("broker %d: %w", a.id, a.err)
		}
	}
	return all, failure
}
