package replica

import (
	"cmp"
	"slices"
	"sync/atomic"
	"time"

	"github.com/gregorbroker/gregor/broker/replica/authority"
	"github.com/gregorbroker/gregor/broker/replica/delay"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// Impairments holds the impaired brokers that the controller has named, and ends the waits for replicas that cannot answer.
type Impairments struct {
	m       *Manager
	latest  atomic.Pointer[impairedBrokers]
	changed atomic.Bool   // the unwanted followers have changed since the last check
	wake    chan struct{} // capacity 1
	// holdsWrites is set if releaseHeldWrites may have work.
	holdsWrites atomic.Bool
	wasImpaired atomic.Bool // the controller has named this process
}

type impairedBrokers struct {
	all []extensions.Impairment
	// reported is only for people and metrics. It has the slow brokers on which the controller does not act.
	reported []extensions.Impairment
	// unwanted are the followers that leave the ISRs of this leader where the partition allows it.
	unwanted   []ids.NodeID
	cutOff     []ids.NodeID // see conditions
	allowances map[ids.NodeID]*delay.Allowance
}

func newImpairments(m *Manager) *Impairments {
	w := &Impairments{m: m, wake: make(chan struct{}, 1)}
	w.latest.Store(&impairedBrokers{})
	return w
}

// set takes the lists in the response to a heartbeat.
func (w *Impairments) set(all, reported []extensions.Impairment) {
	next := &impairedBrokers{all: all, reported: reported}
	// A leader that is impaired itself keeps all followers, because one of them must take over.
	if _, isImpaired := extensions.ImpairmentOf(all, w.m.opts.Node); isImpaired {
		w.wasImpaired.Store(true)
	} else if len(all) > 0 && !w.m.broker.Load().IsSet(prop.ReplicaLagTimeMaxMs) {
		w.chooseUnwanted(next)
	}
	if !slices.Equal(w.latest.Swap(next).unwanted, next.unwanted) {
		w.changed.Store(true)
		select {
		case w.wake <- struct{}{}:
		default: // a wake-up is pending already
		}
	}
}

// Findings returns the impaired brokers that the controller has named last, and then the slow ones that it only
// reports. A broker can be in both parts. No decision may depend on the result.
func (w *Impairments) Findings() []extensions.Impairment {
	latest := w.latest.Load()
	return slices.Concat(latest.all, latest.reported)
}

// Own returns the impairment of this broker, or the zero value.
func (w *Impairments) Own() extensions.Impairment {
	own, _ := extensions.ImpairmentOf(w.latest.Load().all, w.m.opts.Node)
	return own
}

// OwnSlowness returns why this broker is slow, or the zero value. The controller may only report it.
func (w *Impairments) OwnSlowness() extensions.Slowness {
	reported, _ := extensions.ImpairmentOf(w.latest.Load().reported, w.m.opts.Node)
	return cmp.Or(w.Own().Slow, reported.Slow)
}

func (w *Impairments) chooseUnwanted(next *impairedBrokers) {
	action := w.m.broker.Load().String(prop.GregorSlowBrokerAction)
	dropsSlow := action == configs.SlowBrokerLeaveISR
	dropsStalling := dropsSlow || action == configs.SlowBrokerActOnStall
	next.allowances = map[ids.NodeID]*delay.Allowance{}
	for _, i := range next.all {
		switch {
		case slices.Contains(i.CannotReach, w.m.opts.Node):
			next.cutOff = append(next.cutOff, i.Broker)
		case dropsStalling && i.Stalls: // a longer stall than a session gets the broker fenced
			next.allowances[i.Broker] = w.allowance(i.Broker, catchUpMs+w.m.broker.Load().Timeouts().Session.Milliseconds())
		case dropsSlow && i.IsSlow():
			next.allowances[i.Broker] = w.allowance(i.Broker, catchUpMs)
		default:
			continue
		}
		next.unwanted = append(next.unwanted, i.Broker)
	}
}

// allowance returns the present allowance of a follower, or a new one. What the follower has copied before its
// impairment must not count.
func (w *Impairments) allowance(follower ids.NodeID, horizonMs int64) *delay.Allowance {
	if a := w.latest.Load().allowances[follower]; a != nil && a.HorizonMs == horizonMs {
		return a
	}
	a := &delay.Allowance{HorizonMs: horizonMs}
	if w.m.Delays.Results().Followers[follower].Ms > horizonMs {
		a.FallsBehind(w.m.opts.Monotonic())
	}
	return a
}

// watch runs until the manager stops. It looks at no partition while the cluster is healthy.
func (w *Impairments) watch() {
	m := w.m
	interval := time.Duration(max(m.heartbeats.view.Load().Lease/6, 100)) * time.Millisecond
	for m.workers.PauseUntil(w.wake, interval) {
		hasChanged := w.changed.Swap(false)
		if hasChanged {
			m.CheckFollowers()
		}
		if w.holdsWrites.Swap(false) {
			m.eachStep((*Partition).leadsOpenLog, (*Partition).releaseHeldWrites)
		}
		if !m.HasLease() {
			isCutOff := func(p *Partition) bool { return p.leadsOpenLog() && p.May(authority.KeepClients, ids.NoEpoch) != nil }
			m.eachStep(isCutOff, (*Partition).refuseWaitingClients)
		} else if unwanted := w.latest.Load().unwanted; len(unwanted) > 0 && !hasChanged {
			// Logs may have been opened since the change, or a partition may need its impaired follower again.
			m.eachStep(func(p *Partition) bool { return w.hasFollower(p, unwanted) }, (*Partition).checkFollowers)
		}
	}
}

// hasFollower reports whether this broker leads p, and one of the given brokers has a replica of it.
func (w *Impairments) hasFollower(p *Partition, brokers []ids.NodeID) bool {
	if !p.leadsOpenLog() {
		return false
	}
	reg := w.m.Image().Topics.Partition(p.TP())
	return reg != nil && slices.ContainsFunc(brokers, reg.Has)
}
