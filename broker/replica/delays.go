package replica

import (
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gregorbroker/gregor/broker/replica/delay"
	"github.com/gregorbroker/gregor/broker/replica/disks"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"go.uber.org/zap"
)

const (
	samplePeriod = time.Second
	// timerPeriod is the length of the timers whose lateness shows the pauses of this process. It is well below the
	// 100 ms after which Linux renews a CPU quota.
	timerPeriod = 40 * time.Millisecond
	// delayWarningMs is the least time between two log lines about lasting delays.
	delayWarningMs = 600_000
)

// Delays samples the probes of this broker, and the time for which its writes wait for each follower. That time alone
// impairs no broker, because it depends on the size of the write.
type Delays struct {
	m        *Manager
	quickest [len(extensions.Probes{})]delay.Quickest
	flushed  atomic.Pointer[disks.Disk] // has had a flush for producers since its last probe
	latest   atomic.Pointer[DelayResults]

	// Only watch uses these fields, and the windows of the followers.
	windows     [len(extensions.Probes{})]delay.Window
	nextWarning int64 // ms

	mu        sync.Mutex // guards the map; no other lock is taken while it is held
	followers map[ids.NodeID]*followerDelay
}

type followerDelay struct {
	delay.Meter
	window delay.Window
}

// DelayResults are the recent delays. They are immutable.
type DelayResults struct {
	Probes extensions.Probes
	// Followers has the time from an append until its confirmation, for each follower that has recently copied records.
	Followers map[ids.NodeID]extensions.Delay
}

func newDelays(m *Manager) *Delays {
	d := &Delays{m: m, followers: map[ids.NodeID]*followerDelay{}}
	d.latest.Store(new(DelayResults))
	return d
}

// Results returns the delays of the latest sample.
func (d *Delays) Results() *DelayResults { return d.latest.Load() }

// ByBroker maps each follower that has recently copied records to its delay, and this broker to that of its disk, in ms.
func (d *Delays) ByBroker() map[ids.NodeID]int64 {
	r := d.Results()
	all := map[ids.NodeID]int64{d.m.opts.Node: max(r.Probes[extensions.AppendProbe].Ms, r.Probes[extensions.FsyncProbe].Ms)}
	for id, recent := range r.Followers {
		all[id] = recent.Ms
	}
	return all
}

// WriteDelays maps the followers with a lasting delay to that delay, in ms.
func (r *DelayResults) WriteDelays() map[ids.NodeID]int64 { return r.followersAbove(0) }

// SlowFollowers is like WriteDelays, for the followers that are always far slower than the quickest one.
func (r *DelayResults) SlowFollowers() map[ids.NodeID]int64 {
	var quickest int64
	for _, d := range r.Followers {
		if quickest == 0 || d.Ms < quickest {
			quickest = d.Ms
		}
	}
	return r.followersAbove(extensions.SlowFactor * quickest)
}

func (r *DelayResults) followersAbove(ms int64) map[ids.NodeID]int64 {
	found := map[ids.NodeID]int64{}
	for id, d := range r.Followers {
		if d.IsUsually(extensions.ReportedMs) && d.LastingMs > ms {
			found[id] = d.Ms
		}
	}
	return found
}

func (d *Delays) meterOf(follower ids.NodeID) *delay.Meter {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.followers[follower] == nil {
		d.followers[follower] = new(followerDelay)
	}
	return &d.followers[follower].Meter
}

func (d *Delays) noteAppend(ms int64) { d.quickest[extensions.AppendProbe].Add(ms) }

// noteFlush is called after a flush for which producers have waited. Without such flushes, a slow fsync delays no write.
func (d *Delays) noteFlush(p *Partition) { d.flushed.Store(p.home.Load()) }

// watch runs until the manager stops. An idle broker wakes only once a period, unless that timer is late.
func (d *Delays) watch() {
	for period := samplePeriod; d.probeTimers(period); {
		r := d.sample(d.m.opts.Monotonic())
		replicates := r.Probes[extensions.AppendProbe].IsMeasured()
		if replicates {
			d.probeFsync()
		}
		period = samplePeriod
		if replicates || r.Probes[extensions.TimerProbe].Ms > extensions.TimerProbe.MarginMs() {
			period = timerPeriod
		}
	}
}

// probeTimers waits for a samplePeriod, and returns false if the manager stops first.
func (d *Delays) probeTimers(period time.Duration) bool {
	now := d.m.opts.Tasks.Now
	var timers time.Duration
	start := now()
	for timers == 0 || now().Sub(start) < samplePeriod {
		if !d.m.workers.Pause(period) {
			return false
		}
		timers++
	}
	d.quickest[extensions.TimerProbe].Add((now().Sub(start)/timers - period).Milliseconds())
	return true
}

// probeFsync does not wait for the disk. The flushes themselves are no probe, because their sizes differ.
func (d *Delays) probeFsync() {
	disk := d.flushed.Swap(nil)
	if disk == nil || disk.Err() != nil || !disk.BeginProbe() {
		return
	}
	d.m.workers.Schedule(func() {
		defer disk.EndProbe()
		began := d.m.opts.Monotonic()
		disk.Probe(true)
		d.quickest[extensions.FsyncProbe].Add(d.m.opts.Monotonic() - began)
	})
}

func (d *Delays) sample(now int64) *DelayResults {
	r := &DelayResults{Followers: map[ids.NodeID]extensions.Delay{}}
	for probe := range r.Probes {
		r.Probes[probe] = d.windows[probe].Observe(d.quickest[probe].Take(), now)
	}
	d.mu.Lock()
	followers := maps.Clone(d.followers)
	d.mu.Unlock()
	for id, f := range followers {
		if b := d.m.Image().Cluster.Broker(id); b == nil || b.Fenced { // the outage explains the last waits
			f.window = delay.Window{}
		} else if recent := f.window.Observe(f.Take(now), now); recent.IsMeasured() {
			r.Followers[id] = recent
		}
	}
	d.latest.Store(r)
	d.warn(r, now)
	return r
}

func (d *Delays) warn(r *DelayResults, now int64) {
	writes := r.WriteDelays()
	hasDelay := len(writes) > 0
	for probe, x := range r.Probes {
		hasDelay = hasDelay || extensions.Probe(probe).IsNotable(x)
	}
	if !hasDelay || now < d.nextWarning {
		return
	}
	d.nextWarning = now + delayWarningMs
	fields := []zap.Field{zap.Any("follower_ms", writes)}
	for probe, x := range r.Probes {
		fields = append(fields, zap.Int64(extensions.Probe(probe).String()+"_ms", x.Ms))
	}
	d.m.log.Warn("This broker measures persistently high latency; run "+
		"'gregor doctor' to compare it with the other brokers", fields...)
}
