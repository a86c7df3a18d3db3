package nodes

import (
	"context"
	"fmt"
	"math"
	"os"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/gregorbroker/gregor/tests/rig/load"
	"github.com/gregorbroker/gregor/tests/rig/racetest"
)

// pace fits a run to a busy machine. Otherwise clients would send faster than the nodes can work, requests would time out
// and be repeated, and the overload would look like a hang.
type pace struct {
	stalls  load.Stalls
	timeout time.Duration // of a request. It is short, so that clients soon leave a broker that does not answer
	stretch atomic.Uint64 // the bits of the factor for the pauses of the clients

	quietUntil atomic.Int64 // in ms since 1970
}

// defaultSession is the default of broker.session.timeout.ms.
const defaultSession = 9 * time.Second

// start measures the machine, and goes on watching it until ctx ends.
func (p *pace) start(ctx context.Context, s sizes) {
	if s.on(virtual) { // the clock waits for the machine
		p.timeout = defaultSession / 2
		p.stretch.Store(math.Float64bits(float64(s[laziness])))
		return
	}
	slow := min(max(max(slowness(), loadPerCore())/3, 1), 8)
	if racetest.Enabled { // it slows the nodes, which neither measure shows. Logins would time out, and their retries would fill the CPU
		slow = max(slow, 3)
	}
	work := time.Second + time.Duration(s[partitions]+s[clients]+s[recordBytes]/4000)*time.Millisecond
	p.timeout = time.Duration(float64(work) * slow).Round(time.Millisecond)
	p.stretch.Store(math.Float64bits(slow))
	go p.stalls.Watch(ctx)
	go func() {
		const interval = 250 * time.Millisecond
		for stretch := slow; ctx.Err() == nil; p.stretch.Store(math.Float64bits(stretch)) {
			if load.Pause(ctx, interval); p.stalled(2*interval) > 0.6 {
				stretch = min(stretch*1.25, 10*slow)
			} else {
				stretch = max(stretch/1.25, 1)
			}
		}
	}()
}

// slowness returns how many times longer a goroutine needs for its work than on an idle machine.
func slowness() float64 {
	const sample = 200 * time.Millisecond
	begin, ran := time.Now(), time.Millisecond
	for last := begin; last.Sub(begin) < sample; {
		now := time.Now()
		if gap := now.Sub(last); gap < 100*time.Microsecond {
			ran += gap
		}
		last = now
	}
	return float64(time.Since(begin)) / float64(ran)
}

// loadPerCore returns Linux's load average of the last minute, or 0. It also shows load that a short sample has missed.
func loadPerCore() (n float64) {
	text, _ := os.ReadFile("/proc/loadavg")
	_, _ = fmt.Sscan(string(text), &n)
	return n / float64(runtime.NumCPU())
}

// stalled returns the part of a recent period, from 0 to 1, in which a goroutine that was ready did not run.
func (p *pace) stalled(period time.Duration) float64 {
	now := time.Now()
	return 1 - float64(p.stalls.Running(now.UnixMicro())-p.stalls.Running(now.Add(-period).UnixMicro()))/float64(period.Microseconds())
}

// session is the time after which the cluster gives up a silent broker or follower.
func (p *pace) session() time.Duration { return 2 * p.timeout }

// starved reports whether healthy brokers may have missed their heartbeats.
func (p *pace) starved() bool { return p.stalled(2*p.session()) > 0.5 }

// pause is the pause of a client between two operations.
func (p *pace) pause(ctx context.Context, d time.Duration) {
	load.Pause(ctx, p.stretched(d))
}

func (p *pace) stretched(d time.Duration) time.Duration {
	return min(time.Duration(float64(d)*math.Float64frombits(p.stretch.Load())), max(d, p.timeout))
}

// rest is the pause of a client that has no work in progress. It lasts until a quiet time has ended.
func (p *pace) rest(ctx context.Context, d time.Duration) {
	load.Pause(ctx, p.restTime(d))
}

func (p *pace) restTime(d time.Duration) time.Duration {
	return p.stretched(d) + max(time.Until(time.UnixMilli(p.quietUntil.Load())), 0)
}
