package controller

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/internal/backoff"
	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/conn/failure"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// ActiveClient sends a request to the active controller, whichever node that is, and retries
// until ctx ends.
type ActiveClient interface {
	Do(ctx context.Context, req kmsg.Request) (kmsg.Response, error)
}

// Delays between attempts to register, and the timeout of one attempt.
const (
	firstPause  = 100 * time.Millisecond
	longestWait = 10 * time.Second
)

// registrar registers this controller with the active controller (KIP-919) as soon as the metadata
// version allows it. It registers again when the registration is missing in the image or belongs to
// another process.
//
// When a registration is acknowledged, it is committed, but the image may not contain it yet. If the
// registrar checked every new image, it could therefore register twice. It checks only images in which
// this controller's registration or a feature level has changed.
type registrar struct {
	self        ids.NodeID
	incarnation ids.UUID
	endpoints   []image.Endpoint
	groupsClaim string
	active      ActiveClient
	log         *zap.Logger
	last        failure.Last

	registered bool          // the previous image had the registration; only publish uses it
	replaced   atomic.Bool   // another process has replaced the registration
	missing    atomic.Bool   // the latest image lacks the registration
	wake       chan struct{} // buffer of one
	end        context.CancelFunc
	done       chan struct{} // closed when run() has ended
}

func newRegistrar(o *Options) *registrar {
	return &registrar{self: o.Raft.NodeID, incarnation: o.Incarnation, endpoints: o.Endpoints, active: o.Active, log: o.Raft.Logger,
		groupsClaim: o.Config.String(prop.GregorACLGroupsClaim), wake: make(chan struct{}, 1), done: make(chan struct{})}
}

func (r *registrar) start() {
	ctx, cancel := context.WithCancel(context.Background())
	r.end = cancel
	go r.run(ctx)
}

// stop ends the registrar and cancels its request.
func (r *registrar) stop() {
	if r.end != nil {
		r.end()
		<-r.done
	}
}

// publish is an image.Publisher.
func (r *registrar) publish(d *image.Delta, img *image.Image) {
	if d.Features() == nil && !r.concerns(d.Cluster()) {
		return
	}
	reg := img.Cluster.Controller(r.self)
	registered := reg != nil && reg.Incarnation == r.incarnation
	missing := !registered && img.Features.MetadataVersion().SupportsControllerRegistration()
	if r.registered && !registered && reg != nil {
		r.replaced.Store(true)
	}
	r.registered = registered
	r.missing.Store(missing)
	if missing {
		select {
		case r.wake <- struct{}{}:
		default: // the channel `wake` is full, so the registrar will check the image anyway
		}
	}
}

func (r *registrar) concerns(d *image.ClusterDelta) bool {
	if d == nil {
		return false
	}
	for _, c := range d.Controllers {
		if c.Old != nil && c.Old.ID == r.self || c.New != nil && c.New.ID == r.self {
			return true
		}
	}
	return false
}

func (r *registrar) run(ctx context.Context) {
	defer close(r.done)
	for {
		select {
		case <-ctx.Done():
			return
		case <-r.wake:
		}
		if r.replaced.Load() { // without a pause, two processes with one id would fill the metadata log
			r.log.Warn("Another process has registered as this controller: give each node its own node.id", zap.Int32("node_id", int32(r.self)))
			if !sleep.For(ctx, longestWait) {
				return
			}
			r.replaced.Store(false)
		}
		for attempt := 1; r.missing.Load() && !r.register(ctx); attempt++ {
			if !sleep.For(ctx, backoff.Delay(firstPause, longestWait, attempt)) {
				return
			}
		}
	}
}

// register sends one request and reports whether it was acknowledged. It gives up after
// longestWait, because another controller may have become active.
func (r *registrar) register(ctx context.Context) bool {
	once, cancel := context.WithTimeout(ctx, longestWait)
	defer cancel()
	resp, err := r.active.Do(once, r.request())
	if answer, ok := resp.(*kmsg.ControllerRegistrationResponse); err == nil && ok {
		if err = kerr.ErrorForCode(answer.ErrorCode); err != nil && answer.ErrorMessage != nil {
			err = fmt.Errorf("%w %s", err, *answer.ErrorMessage)
		}
	}
	r.last.Record(err)
	if cause := r.last.ToLog(0); cause != nil && ctx.Err() == nil {
		r.log.Warn("Could not register this controller; trying again", zap.Error(cause))
	}
	return err == nil
}

func (r *registrar) request() *kmsg.ControllerRegistrationRequest {
	req := kmsg.NewPtrControllerRegistrationRequest()
	req.ControllerID, req.IncarnationID = int32(r.self), r.incarnation
	for _, e := range r.endpoints {
		l := kmsg.NewControllerRegistrationRequestListener()
		l.Name, l.Host, l.Port, l.SecurityProtocol = e.Name, e.Host, e.Port, e.SecurityProtocol
		req.Listeners = append(req.Listeners, l)
	}
	for _, f := range image.RegisteredFeatures(r.groupsClaim) {
		x := kmsg.NewControllerRegistrationRequestFeature()
		x.Name, x.MinSupportedVersion, x.MaxSupportedVersion = f.Feature, f.Min, f.Max
		req.Features = append(req.Features, x)
	}
	return req
}
