package broker

import (
	"context"
	"net"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/internal/backoff"
	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/conn/failure"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// A broker reports the peers that have completed no handshake for about 3/4 of a session. The controller then marks the
// broker that most broken links share as impaired, or the brokers of one rack if all these links end there. That rack
// may have up to just under half of the brokers, if another rack has no broken link. The detection has these limits:
//   - Only links in use are reported. If all of them end at one broker, an outage of all links looks like its failure.
//   - If two brokers that cannot reach each other hold the only replicas of a partition, it can pause twice.
//   - A new active controller knows no probation. To find a broker that stalls, it needs three more stalls.

// The pause between two attempts to connect to a broker doubles from firstProbePause to longestProbePause. A broker opens its
// ports a moment after it is unfenced.
const firstProbePause, longestProbePause = 10 * time.Millisecond, time.Second

// handshakeTrips is the number of round trips that TLS, a login and the exchange of versions may take together.
const handshakeTrips = 12

// reach finds the brokers to which this one cannot connect. Only a failed handshake counts, so a slow link or disk does not.
type reach struct {
	b       *Broker
	failure time.Duration // configs.Timeouts.Failure
	ctx     context.Context
	stop    context.CancelFunc

	mu         sync.Mutex // guards the fields below and those of the attempts; no other lock is taken while it is held
	silences   map[silenceKey]*conn.Silence
	attempts   map[ids.NodeID]*attempt
	checked    int64     // see extensions.HealthReport
	answeredAt time.Time // of the latest heartbeat
}

// silenceKey identifies the connections to a broker that may be silent for the same time.
type silenceKey struct {
	id    ids.NodeID
	limit time.Duration
}

// attempt lasts from the first dial of a broker until any new connection to it works, or its process is replaced.
type attempt struct {
	epoch      int64
	pendingAt  time.Time // from when it is reported as pending
	overdueAt  time.Time
	grace      time.Duration // is added to these times, for the handshake on a long link
	onlySpares bool          // it also ends when a silent connection delivers again
	reported   bool          // the controller must be told of its end
	end        context.CancelFunc
	probes     *failure.Last
}

func newReach(b *Broker) *reach {
	r := &reach{b: b, failure: b.o.Config.Timeouts().Failure(), silences: map[silenceKey]*conn.Silence{}, attempts: map[ids.NodeID]*attempt{}}
	r.ctx, r.stop = context.WithCancel(context.Background())
	return r
}

// timeout returns the value of a property if it is set, and otherwise the given time.
func (r *reach) timeout(key prop.Int, otherwise time.Duration) time.Duration {
	if v := r.b.o.Config; v.IsSet(key) {
		return ms(v.Int(key))
	}
	return otherwise
}

// silence returns the watch over the connections to a broker whose timeout is the given property.
func (r *reach) silence(id ids.NodeID, timeout prop.Int) *conn.Silence {
	key := silenceKey{id, r.timeout(timeout, r.failure/2)}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.silences[key] == nil {
		dialSpare := func(ctx context.Context) (net.Conn, error) {
			r.dials(id, true)
			return r.b.connect(ctx, id, r.b.fetchBuffer())
		}
		r.silences[key] = conn.NewSilence(key.limit, dialSpare, func() { r.resumed(id) })
	}
	return r.silences[key]
}

// dials is called before a connection to a broker is opened. A spare connection is for one that has been silent.
func (r *reach) dials(id ids.NodeID, spare bool) {
	reg := r.b.Image().Cluster.Broker(id)
	if reg == nil {
		return
	}
	limit := r.failure * 3 / 4
	if spare { // the first half has passed
		limit = r.failure / 4
	}
	limit = r.timeout(prop.ReplicaSocketTimeoutMs, limit)
	r.mu.Lock()
	defer r.mu.Unlock()
	if a := r.attempts[id]; a != nil && a.epoch >= reg.Epoch {
		a.onlySpares = a.onlySpares && spare
		return
	}
	now := time.Now()
	a := attempt{epoch: reg.Epoch, pendingAt: now.Add(r.failure / 8), overdueAt: now.Add(limit), onlySpares: spare}
	r.beginLocked(id, a, min(limit/2, longestProbePause))
}

// publish connects to each broker that was unfenced. Its name may still lead to its former address, and no fetcher would notice
// that before the broker leads again.
func (r *reach) publish(d *image.Delta, img *image.Image) {
	now, limit := time.Now(), r.timeout(prop.ReplicaSocketTimeoutMs, r.failure*3/4)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.checked = int64(img.Provenance.Last.Offset)
	if d.Cluster() == nil {
		return
	}
	for _, c := range d.Cluster().Brokers {
		if c.New == nil || c.New.Fenced || c.New.ID == r.b.o.ID {
			continue
		}
		wasUnfenced := c.Old != nil && !c.Old.Fenced && c.Old.Epoch == c.New.Epoch
		if !wasUnfenced {
			r.beginLocked(c.New.ID, attempt{epoch: c.New.Epoch, overdueAt: now.Add(limit), reported: true}, 0)
		}
	}
}

// beginLocked replaces the attempt for a broker, and probes that broker after a pause.
func (r *reach) beginLocked(id ids.NodeID, a attempt, pause time.Duration) {
	if a.probes == nil {
		a.probes = new(failure.Last)
	}
	if old := r.attempts[id]; old != nil {
		old.end()
		a.reported = a.reported || old.reported
	}
	var ctx context.Context
	ctx, a.end = context.WithCancel(r.ctx)
	r.attempts[id] = &a
	go r.probe(ctx, id, &a, pause)
}

// cutOffLocked reports whether the controller has not answered for so long that this broker may have lost all its links.
func (r *reach) cutOffLocked(now time.Time) bool {
	return now.Sub(r.answeredAt) > r.b.o.Config.Timeouts().Heartbeat+r.failure/2
}

// heartbeatAnswered repeats all attempts after this broker was cut off. Their failures say nothing about the other brokers.
func (r *reach) heartbeatAnswered() {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	if r.cutOffLocked(now) {
		for id, a := range r.attempts {
			again := *a
			again.overdueAt = now.Add(max(a.overdueAt.Sub(now), r.failure/4))
			r.beginLocked(id, again, 0)
		}
	}
	r.answeredAt = now
}

// opener returns a function that opens a TCP connection to a broker. That takes one round trip, which shows how long the handshake may take.
func (r *reach) opener(id ids.NodeID) conn.ConnectFunc {
	connect := r.b.o.Connect
	if connect == nil {
		connect = conn.TCP
	}
	return func(ctx context.Context, address string) (net.Conn, error) {
		began := time.Now()
		nc, err := connect(ctx, address)
		grace := min(handshakeTrips*time.Since(began), 2*r.failure) // a lost packet looks like a long link
		r.mu.Lock()
		defer r.mu.Unlock()
		if a := r.attempts[id]; a != nil && err == nil {
			a.grace = grace
		}
		return nc, err
	}
}

func (r *reach) grace(a *attempt) time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	return a.grace
}

// reached is called when a broker has answered on a new connection.
func (r *reach) reached(id ids.NodeID) { r.finishIf(id, func(*attempt) bool { return true }) }

// resumed is called when a silent connection to a broker delivers again.
func (r *reach) resumed(id ids.NodeID) { r.finishIf(id, func(a *attempt) bool { return a.onlySpares }) }

// finishIf ends the attempt for a broker if the condition holds, which it calls with mu.
func (r *reach) finishIf(id ids.NodeID, condition func(*attempt) bool) {
	r.mu.Lock()
	a := r.attempts[id]
	if a == nil || !condition(a) {
		r.mu.Unlock()
		return
	}
	delete(r.attempts, id)
	r.mu.Unlock()
	a.end()
	if a.reported {
		r.b.lifecycle.HeartbeatNow()
	}
}

// probe goes on connecting when no fetcher does, because the broker has no partitions. It must not get them before it is reachable.
func (r *reach) probe(ctx context.Context, id ids.NodeID, a *attempt, pause time.Duration) {
	defer r.finishIf(id, func(current *attempt) bool { return current == a })
	overdue := time.AfterFunc(time.Until(a.overdueAt), func() {
		select {
		case <-ctx.Done():
		case <-time.After(r.grace(a)):
			r.b.lifecycle.HeartbeatNow()
		}
	})
	defer overdue.Stop()
	for failures := 1; ; failures++ {
		if !sleep.For(ctx, pause) {
			return
		}
		reg := r.b.Image().Cluster.Broker(id)
		if reg == nil || reg.Epoch != a.epoch {
			return
		}
		if !reg.Fenced && r.answers(ctx, id, a) {
			return
		}
		pause = max(pause, backoff.Delay(firstProbePause, longestProbePause, failures))
	}
}

// answers reports whether a broker completes a handshake in time.
func (r *reach) answers(ctx context.Context, id ids.NodeID, a *attempt) bool {
	ctx, cancel := context.WithTimeout(ctx, r.failure+r.grace(a))
	defer cancel()
	c, err := conn.DialNode(ctx, func(ctx context.Context) (net.Conn, error) { return r.b.connect(ctx, id, 0) }, r.b.clientID("probe"))
	if err == nil {
		c.Close()
	}
	a.probes.Record(err)
	if cause := a.probes.ToLog(2 * r.failure); cause != nil { // a dead broker is fenced before that time
		r.b.o.Logger.Warn("Cannot connect to another broker", zap.Int32("broker", int32(id)), zap.Error(cause))
	}
	return err == nil
}

// report returns what this broker knows about its links.
func (r *reach) report() extensions.HealthReport {
	out := extensions.HealthReport{Unreachable: map[ids.NodeID]int64{}, Pending: map[ids.NodeID]int64{}}
	silences := map[*conn.Silence]ids.NodeID{}
	r.mu.Lock()
	now := time.Now()
	out.Checked = r.checked
	for id, a := range r.attempts {
		switch {
		case !now.Before(a.overdueAt.Add(a.grace)) && !r.cutOffLocked(now):
			out.Unreachable[id], a.reported = a.epoch, true
		case !now.Before(a.pendingAt.Add(a.grace)):
			out.Pending[id], a.reported = a.epoch, true
		}
	}
	for key, s := range r.silences {
		silences[s] = key.id
	}
	r.mu.Unlock()
	for s, id := range silences {
		_, unreachable := out.Unreachable[id]
		if reg := r.b.Image().Cluster.Broker(id); reg != nil && !unreachable && s.FetchIsLate() {
			out.Pending[id] = reg.Epoch
		}
	}
	return out
}

// Unreached maps the running brokers to which this one cannot connect to the last error.
func (b *Broker) Unreached() map[ids.NodeID]string {
	probes := map[ids.NodeID]*failure.Last{}
	b.reach.mu.Lock()
	for id, a := range b.reach.attempts {
		probes[id] = a.probes
	}
	b.reach.mu.Unlock()
	out := map[ids.NodeID]string{}
	for id, last := range probes {
		reg, err := b.Image().Cluster.Broker(id), last.Series().Err
		if err != nil && reg != nil && !reg.Fenced {
			out[id] = err.Error()
		}
	}
	return out
}
