package api

import (
	"cmp"
	"errors"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/controller/decide"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

const (
	// duplicateLifetime is the time for which a duplicate is reported. A replaced controller registers again after 10 s.
	duplicateLifetime = 15 * time.Second
	// lateHeartbeat is the time for which the last heartbeat of a killed broker may still be on its way.
	lateHeartbeat = time.Second
)

// duplicates finds the node ids that two processes use at once. Unlike after a restart, the earlier process then sends
// a request after the later one has. The maps contain only ids that were registered.
type duplicates struct {
	mu          sync.Mutex
	brokers     map[ids.NodeID]*refusedBroker
	controllers map[ids.NodeID]replacedController
	found       map[ids.NodeID]duplicate
}

// refusedBroker describes the attempts to register with the id of a broker that has a session.
type refusedBroker struct {
	epoch        int64     // of the registered broker
	since, last  time.Time // of the attempts
	holderIsLive bool      // the registered broker has sent a heartbeat since the last attempt
	holder       netip.Addr
}

type replacedController struct {
	incarnation ids.UUID
	by          netip.Addr
}

type duplicate struct {
	at    time.Time
	hosts [2]netip.Addr
}

func newDuplicates() *duplicates {
	return &duplicates{brokers: map[ids.NodeID]*refusedBroker{}, controllers: map[ids.NodeID]replacedController{},
		found: map[ids.NodeID]duplicate{}}
}

func (s *Server) registerBroker(r *request) {
	command(s.parts.Active, func(e *decide.Env, req *kmsg.BrokerRegistrationRequest) (decide.Decision, error) {
		d, err := decide.RegisterBroker(e, req)
		if refusal, ok := errors.AsType[*decide.Error](err); ok && refusal.Code == kerr.DuplicateBrokerRegistration.Code {
			holder := e.Image.Cluster.Broker(ids.NodeID(req.BrokerID))
			s.duplicates.recordRefusal(holder.ID, holder.Epoch, r.client.Host)
		}
		return d, err
	})(r)
}

func (s *Server) registerController(r *request) {
	command(s.parts.Active, func(e *decide.Env, req *kmsg.ControllerRegistrationRequest) (decide.Decision, error) {
		former := e.Image.Cluster.Controller(ids.NodeID(req.ControllerID))
		if former != nil && former.Incarnation != req.IncarnationID {
			s.duplicates.recordReplacement(former.ID, former.Incarnation, req.IncarnationID, r.client.Host)
		}
		return decide.RegisterController(e, req)
	})(r)
}

func (d *duplicates) recordRefusal(id ids.NodeID, epoch int64, host netip.Addr) {
	d.mu.Lock()
	defer d.mu.Unlock()
	b, now := d.brokers[id], time.Now()
	if b == nil || b.epoch != epoch || now.Sub(b.last) > duplicateLifetime {
		b = &refusedBroker{epoch: epoch, since: now}
		d.brokers[id] = b
	}
	if b.holderIsLive {
		d.found[id] = duplicate{now, [2]netip.Addr{b.holder, host}}
	}
	b.last, b.holderIsLive = now, false
}

func (d *duplicates) recordHeartbeat(id ids.NodeID, epoch int64, host netip.Addr) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if b := d.brokers[id]; b != nil && b.epoch == epoch && time.Since(b.since) > lateHeartbeat {
		b.holderIsLive, b.holder = true, host
	}
}

func (d *duplicates) recordReplacement(id ids.NodeID, former, next ids.UUID, host netip.Addr) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if replaced, ok := d.controllers[id]; ok && replaced.incarnation == next {
		d.found[id] = duplicate{time.Now(), [2]netip.Addr{replaced.by, host}}
	}
	d.controllers[id] = replacedController{former, host}
}

// Duplicates returns the node ids with which two processes have recently registered here, in ascending order.
func (s *Server) Duplicates() (out []extensions.Duplicate) {
	s.duplicates.mu.Lock()
	defer s.duplicates.mu.Unlock()
	for id, d := range s.duplicates.found {
		if time.Since(d.at) > duplicateLifetime {
			continue
		}
		var hosts []string
		for _, host := range d.hosts {
			if host.IsValid() {
				hosts = append(hosts, host.String())
			}
		}
		slices.Sort(hosts)
		out = append(out, extensions.Duplicate{Node: id, Hosts: slices.Compact(hosts)})
	}
	slices.SortFunc(out, func(a, b extensions.Duplicate) int { return cmp.Compare(a.Node, b.Node) })
	return out
}
