package broker

import (
	"context"
	"slices"
	"time"

	"github.com/gregorbroker/gregor/broker/lifecycle"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

func (b *Broker) newLifecycle() *lifecycle.Manager {
	v := b.o.Config
	features := image.RegisteredFeatures(v.String(prop.GregorACLGroupsClaim))
	settings := image.RegisteredSettings(v.IntIfSet(prop.DefaultReplicationFactor), v.IntIfSet(prop.MinInsyncReplicas))
	o := lifecycle.Options{
		Node: b.o.ID, ClusterID: b.o.ClusterID, Incarnation: b.o.Incarnation,
		Endpoints: b.o.Endpoints, Features: append(features, settings...),
		PreviousEpoch:       b.o.Logs.PreviousBrokerEpoch(),
		HeartbeatInterval:   v.Timeouts().Heartbeat,
		SessionTimeout:      ms(v.Int(prop.BrokerSessionTimeoutMs)),
		HeartbeatTimeout:    v.Timeouts().Session / 2,
		RegistrationTimeout: ms(v.Int(prop.InitialBrokerRegistrationTimeoutMs)),
		DirectoryTimeout:    v.Time(prop.LogDirFailureTimeoutMs, time.Millisecond),
		Controller:          b.o.Links.Reports, Logs: b.replicas, Leader: b.replicas, Answered: b.reach.heartbeatAnswered, Logger: b.o.Logger,
		Connected:    b.o.Links.Reports.Connected,
		Links:        b.healthReport,
		CordonedDirs: b.cordoned(),
	}
	if session := askedSession(v); session < o.SessionTimeout {
		o.Features = append(o.Features, image.VersionRange{Feature: extensions.SessionFeature, Max: int16(session.Milliseconds())})
	}
	if rack := v.String(prop.BrokerRack); rack != "" {
		o.Rack = &rack
	}
	for _, d := range b.o.Logs.OnlineDirs() {
		o.Directories = append(o.Directories, d.Meta.DirectoryID)
	}
	return lifecycle.New(o)
}

// askedSession returns the session that outlasts the lease of this broker. A controller in the same node that is cut off renews
// that lease for up to two idle intervals. Its successor expects only those that gregor.failure.timeout.ms gives
// (decide.Sessions.Backdate), and counts three quarters of the session after them.
func askedSession(v *configs.Values) time.Duration {
	t := v.Timeouts()
	switch {
	case !slices.Contains(v.List(prop.ProcessRoles), "controller"):
		return t.Session
	case t.MetadataIdle == 0: // without NoOp records it answers until it resigns
		return ms(v.Int(prop.BrokerSessionTimeoutMs))
	}
	excess := t.MetadataIdle - configs.ExpectedMetadataIdle(t.Session)
	return t.Session + max(excess, 0)*8/3
}

// epoch returns the epoch of the broker's registration, or -1.
func (b *Broker) epoch() int64 { return b.lifecycle.Epoch() }

// PreviousEpoch is that of lifecycle.Manager. It is valid after Join.
func (b *Broker) PreviousEpoch() int64 { return b.lifecycle.PreviousEpoch() }

// Join registers the broker, and returns when it may serve clients. When the broker has the current metadata, Join calls
// caughtUp, which may return other endpoints to register. If ctx ends first, the error is its cause.
func (b *Broker) Join(ctx context.Context, caughtUp func() []image.Endpoint) error {
	b.joining.Store(true)
	b.replicas.Start()
	b.lifecycle.Start()
	if err := b.await(ctx, b.lifecycle.CaughtUp()); err != nil {
		return err
	}
	b.holds.Start()
	b.lags.start()
	b.replicas.MarkStrays()
	if b.tier != nil {
		b.tier.Start()
	}
	if endpoints := caughtUp(); endpoints != nil {
		b.lifecycle.SetEndpoints(endpoints)
	}
	b.lifecycle.ReadyToUnfence()
	return b.await(ctx, b.lifecycle.Unfenced())
}

func (b *Broker) await(ctx context.Context, step <-chan struct{}) error {
	select {
	case <-step:
		return nil
	case err := <-b.lifecycle.Failed():
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// Failed returns a channel with the error after which the broker cannot remain in its cluster.
func (b *Broker) Failed() <-chan error { return b.lifecycle.Failed() }

// ControllerChanged makes the broker send a heartbeat to the new active controller.
func (b *Broker) ControllerChanged() { b.lifecycle.HeartbeatNow() }

// DirectoryFailed takes the partitions of a log directory offline, and informs the controller.
func (b *Broker) DirectoryFailed(id ids.DirectoryID) {
	b.replicas.DirectoryFailed(id)
	b.lifecycle.DirectoryFailed(id)
}

func (b *Broker) cordon(v *configs.Values) {
	b.o.Logs.Cordon(v.List(prop.CordonedLogDirs))
	b.lifecycle.SetCordoned(b.cordoned())
}

// cordoned returns the directories that must not get new replicas.
func (b *Broker) cordoned() (out []ids.DirectoryID) {
	for _, d := range b.o.Logs.OnlineDirs() {
		if d.Cordoned() {
			out = append(out, d.Meta.DirectoryID)
		}
	}
	return out
}
