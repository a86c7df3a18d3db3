package lifecycle

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/gregorbroker/gregor/internal/backoff"
	"github.com/gregorbroker/gregor/protocol/conn/failure"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"
)

// registerPause is the delay before the second attempt to register. The delay doubles after each
// further attempt, up to the heartbeat interval.
const registerPause = 50 * time.Millisecond

// register repeats the registration until the controller accepts it. It returns false if the
// controller will never accept it, or if the broker must stop.
func (m *Manager) register() bool {
	ctx, cancel := context.WithTimeout(m.ctx, m.o.RegistrationTimeout)
	defer cancel()
	var last failure.Last
	for attempt := 1; ; attempt++ {
		epoch, err := m.tryRegister(ctx)
		switch {
		case err == nil:
			m.epoch.Store(epoch)
			m.o.Logger.Debug("registered", zap.Int64("epoch", epoch))
			return true
		case err == kerr.InconsistentClusterID: // a wrapped code is the answer of one bootstrap server, and the others may be right
			m.failed <- ErrWrongCluster
			return false
		case m.ctx.Err() != nil || m.read().stopping:
			return false
		case ctx.Err() == nil || last.Series().Err == nil:
			last.Record(err)
		}
		if ctx.Err() != nil {
			m.failed <- errors.Join(ErrRegistrationTimeout, last.Series().Err)
			return false
		}
		if cause := last.ToLog(0); cause != nil {
			m.o.Logger.Warn("the controller did not accept the registration; retrying", zap.Error(cause))
		}
		if !m.pause(ctx, backoff.Delay(registerPause, m.o.HeartbeatInterval, attempt)) {
			return false
		}
	}
}

// pause waits before the next attempt to register. It returns false when the broker must stop.
func (m *Manager) pause(ctx context.Context, d time.Duration) bool {
	until := m.o.Tasks.Now().Add(d)
	for ctx.Err() == nil && !m.sleepUntil(ctx, until) {
		if m.read().stopping {
			return false
		}
	}
	return m.ctx.Err() == nil
}

// tryRegister registers once and returns the broker epoch.
func (m *Manager) tryRegister(ctx context.Context) (int64, error) {
	req := kmsg.NewPtrBrokerRegistrationRequest()
	req.Version = 4
	req.BrokerID, req.ClusterID, req.IncarnationID = int32(m.o.Node), m.o.ClusterID, m.o.Incarnation
	req.Rack, req.PreviousBrokerEpoch = m.o.Rack, m.o.PreviousEpoch
	for _, e := range m.o.Endpoints {
		l := kmsg.NewBrokerRegistrationRequestListener()
		l.Name, l.Host, l.Port, l.SecurityProtocol = e.Name, e.Host, e.Port, e.SecurityProtocol
		req.Listeners = append(req.Listeners, l)
	}
	for _, f := range m.o.Features {
		r := kmsg.NewBrokerRegistrationRequestFeature()
		r.Name, r.MinSupportedVersion, r.MaxSupportedVersion = f.Feature, f.Min, f.Max
		req.Features = append(req.Features, r)
	}
	req.LogDirs = rawDirs(m.o.Directories)
	slices.SortFunc(req.LogDirs, func(a, b [16]byte) int { return slices.Compare(a[:], b[:]) })
	resp, err := m.send(ctx, req)
	if err != nil {
		return 0, err
	}
	r, ok := resp.(*kmsg.BrokerRegistrationResponse)
	if !ok {
		return 0, errors.New("the controller sent an unexpected response")
	}
	if r.ErrorCode == kerr.UnsupportedVersion.Code { // the response has no message
		return 0, fmt.Errorf("this broker is missing a feature of the cluster: give it the version and the gregor.acl.groups.claim of the other nodes: %w", kerr.UnsupportedVersion)
	}
	if extensions.OutdatedDisksTag.In(&r.UnknownTags) {
		m.hasOutdatedDisks.Store(true)
	}
	return r.BrokerEpoch, kerr.ErrorForCode(r.ErrorCode)
}

// addDirectories registers again, in the same epoch, after the cluster's metadata version was raised
// to a version that supports log directories (KIP-858). The controller needs the directories to find
// out which replicas a failed directory takes offline.
func (l *loop) addDirectories() {
	mail := l.read()
	if !mail.directoriesMissing || l.directoriesAdded || mail.stopping {
		l.directoriesAdded = l.directoriesAdded && mail.directoriesMissing
		return
	}
	_, err := l.tryRegister(l.ctx)
	l.directoriesAdded = err == nil
	if err != nil && l.ctx.Err() == nil {
		l.o.Logger.Warn("the controller did not add the log directories to the registration; will retry later",
			zap.Error(err))
	}
}

// changeEndpoints registers again after SetEndpoints. It returns false if this must be repeated later.
func (l *loop) changeEndpoints() bool {
	mail := l.read()
	if mail.endpoints == nil || mail.stopping {
		return true
	}
	l.o.Endpoints = mail.endpoints // only this goroutine reads the field
	if _, err := l.tryRegister(l.ctx); err != nil {
		if l.ctx.Err() == nil {
			l.o.Logger.Warn("the controller did not accept the new endpoints; retrying", zap.Error(err))
		}
		return false
	}
	l.mu.Lock()
	l.mail.endpoints = nil
	l.mu.Unlock()
	return true
}

// send calls Controller.Do. The time limit is half of the session timeout, so that the next heartbeat arrives
// before the session ends, even if this one is not answered. Shutdown cancels the call.
func (m *Manager) send(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	ctx, cancel := m.o.Tasks.WithTimeout(ctx, m.o.SessionTimeout/2)
	defer cancel()
	m.mu.Lock()
	if !m.mail.stopping {
		m.mail.interrupt = cancel
	}
	m.mu.Unlock()
	resp, err := m.o.Controller.Do(ctx, req)
	m.mu.Lock()
	m.mail.interrupt = nil
	m.mu.Unlock()
	return resp, err
}

// rawDirs never returns nil, because a null array has another meaning than an
// empty one.
func rawDirs(dirs []ids.DirectoryID) [][16]byte {
	out := make([][16]byte, 0, len(dirs))
	for _, d := range dirs {
		out = append(out, d)
	}
	return out
}
