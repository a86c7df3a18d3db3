package lifecycle

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/internal/chans"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// controller simulates the active controller. The test provides the functions that create its
// responses.
type controller struct {
	beats     chan *kmsg.BrokerHeartbeatRequest
	register  func(*kmsg.BrokerRegistrationRequest) (int64, error)
	heartbeat func(*kmsg.BrokerHeartbeatRequest, *kmsg.BrokerHeartbeatResponse)
	last      *kmsg.BrokerRegistrationRequest
	silent    atomic.Bool // heartbeats are not answered
}

func (c *controller) Do(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	switch r := req.(type) {
	case *kmsg.BrokerRegistrationRequest:
		c.last = r
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		epoch, err := c.register(r)
		var code *kerr.Error
		if err != nil && !errors.As(err, &code) {
			<-ctx.Done() // forward.Client also waits until ctx ends if no controller answers
			return nil, ctx.Err()
		}
		resp := r.ResponseKind().(*kmsg.BrokerRegistrationResponse)
		resp.BrokerEpoch = epoch
		if code != nil {
			resp.ErrorCode = code.Code
		}
		return resp, nil
	case *kmsg.BrokerHeartbeatRequest:
		if c.silent.Load() {
			c.beats <- r
			<-ctx.Done()
			return nil, ctx.Err()
		}
		resp := r.ResponseKind().(*kmsg.BrokerHeartbeatResponse)
		resp.IsFenced = r.WantFence
		if c.heartbeat != nil {
			c.heartbeat(r, resp)
		}
		c.beats <- r
		return resp, nil
	}
	panic("unexpected request")
}

var me = ids.UUID{1, 2, 3}

func start(t *testing.T, c *controller) *Manager {
	c.beats = make(chan *kmsg.BrokerHeartbeatRequest, 100)
	if c.register == nil {
		c.register = func(*kmsg.BrokerRegistrationRequest) (int64, error) { return 7, nil }
	}
	m := New(Options{Node: 1, ClusterID: "c", Incarnation: me, PreviousEpoch: -1, HeartbeatInterval: 2 * time.Second,
		SessionTimeout: 9 * time.Second, RegistrationTimeout: time.Minute, Controller: c, Features: image.SupportedFeatures(),
		Endpoints: []image.Endpoint{{Name: "PLAINTEXT", Host: "h", Port: 9092}}, Directories: []ids.DirectoryID{{9}, {5}}})
	m.Start()
	t.Cleanup(m.Close)
	return m
}

// publish gives m an image with the given offset. If registered is false, the image contains no
// broker.
func publish(t *testing.T, m *Manager, offset int64, registered, fenced bool) *image.Image {
	var recs []records.Record
	if registered {
		recs = append(recs, &records.RegisterBrokerRecord{BrokerID: 1, BrokerEpoch: 7, IncarnationID: me, Fenced: fenced})
	}
	return replay(t, m, image.Empty(), offset, recs...)
}

func replay(t *testing.T, m *Manager, img *image.Image, offset int64, recs ...records.Record) *image.Image {
	d := image.NewDelta(img)
	for _, r := range recs {
		if err := d.Replay(r); err != nil {
			t.Fatal(err)
		}
	}
	img = d.Apply(image.Provenance{Last: ids.OffsetAndEpoch{Offset: ids.Offset(offset)}})
	m.Publish(d, img)
	return img
}

// registered waits until the controller has accepted the registration.
func registered(m *Manager) {
	for synctest.Wait(); m.Epoch() < 0; synctest.Wait() {
		time.Sleep(time.Millisecond)
	}
}

func TestBrokerIsUnfencedWithoutTimers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &controller{}
		m := start(t, c)
		begin := time.Now()
		m.ReadyToUnfence()
		registered(m)
		publish(t, m, 6, false, false)
		synctest.Wait()
		if chans.IsClosed(m.CaughtUp()) || len(c.beats) > 0 {
			t.Fatal("acted before the image had the registration")
		}
		publish(t, m, 7, true, true)
		<-m.CaughtUp()
		beat := <-c.beats
		if beat.WantFence || beat.BrokerEpoch != 7 || beat.CurrentMetadataOffset != 7 || beat.WantShutdown {
			t.Errorf("first heartbeat: %+v", beat)
		}
		synctest.Wait()
		if chans.IsClosed(m.Unfenced()) || m.State() != Recovery {
			t.Errorf("unfenced by the answer, not by the image; state %v", m.State())
		}
		publish(t, m, 8, true, false)
		<-m.Unfenced()
		if m.State() != Running || m.Epoch() != 7 {
			t.Errorf("state %v epoch %d", m.State(), m.Epoch())
		}
		if passed := time.Since(begin); passed != 0 {
			t.Errorf("waited %v on the way up", passed)
		}
		if d := c.last.LogDirs; len(d) != 2 || d[0][0] != 5 || c.last.PreviousBrokerEpoch != -1 || c.last.Version != 4 || len(c.last.Features) == 0 {
			t.Errorf("registration %+v", c.last)
		}
	})
}

// When the cluster's metadata version is raised to a version that supports log directories, the broker
// adds its log directories to its registration once, in the same epoch.
func TestRegistrationIsAmended(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var registrations atomic.Int32
		c := &controller{register: func(r *kmsg.BrokerRegistrationRequest) (int64, error) {
			if registrations.Add(1) == 2 {
				return 0, kerr.NotController
			}
			return 7, nil
		}}
		m := start(t, c)
		m.ReadyToUnfence()
		registered(m)
		img := publish(t, m, 7, true, false)
		step := func(recs ...records.Record) {
			img = replay(t, m, img, int64(img.Provenance.Last.Offset)+1, recs...)
			synctest.Wait()
		}
		step(&records.FeatureLevelRecord{Name: image.MetadataVersionFeature, FeatureLevel: 16})
		if n := registrations.Load(); n != 1 {
			t.Errorf("%d registrations below 3.7-IV2", n)
		}
		step(&records.FeatureLevelRecord{Name: image.MetadataVersionFeature, FeatureLevel: 17})
		if n := registrations.Load(); n != 2 {
			t.Errorf("%d registrations, want the refused one", n)
		}
		time.Sleep(2 * time.Second) // enough time for another heartbeat
		synctest.Wait()
		step()
		if n := registrations.Load(); n != 3 || len(c.last.LogDirs) != 2 || c.last.IncarnationID != me {
			t.Errorf("%d registrations, the last %+v", n, c.last)
		}
		step(&records.RegisterBrokerRecord{BrokerID: 1, BrokerEpoch: 7, IncarnationID: me, LogDirs: []ids.DirectoryID{{5}, {9}}})
		step(&records.FeatureLevelRecord{Name: image.MetadataVersionFeature, FeatureLevel: 18})
		if n := registrations.Load(); n != 3 || m.State() != Running || m.Epoch() != 7 {
			t.Errorf("%d registrations, state %v, epoch %d", n, m.State(), m.Epoch())
		}
	})
}

// Clients see a broker only after the controller has accepted its new endpoints.
func TestEndpointsChangeBeforeTheBrokerIsUnfenced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &controller{}
		m := start(t, c)
		registered(m)
		publish(t, m, 7, true, true)
		<-m.CaughtUp()
		refusals := 1
		c.register = func(*kmsg.BrokerRegistrationRequest) (int64, error) {
			if refusals--; refusals >= 0 {
				return 0, kerr.NotController
			}
			return 7, nil
		}
		m.SetEndpoints([]image.Endpoint{{Name: "PLAINTEXT", Host: "h", Port: 9092}, {Name: "MORE", Host: "h", Port: 9094}})
		m.ReadyToUnfence()
		for beat := <-c.beats; beat.WantFence; beat = <-c.beats {
		}
		if len(c.last.Listeners) != 2 || c.last.Listeners[1].Port != 9094 || refusals >= 0 {
			t.Errorf("unfenced with the registration %+v", c.last)
		}
	})
}

func TestNotReadyStaysFenced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &controller{}
		m := start(t, c)
		registered(m)
		publish(t, m, 7, true, true)
		if beat := <-c.beats; !beat.WantFence { // this heartbeat is sent because the heartbeat interval has passed
			t.Error("asked to be unfenced before ReadyToUnfence")
		}
		m.ReadyToUnfence()
		if beat := <-c.beats; beat.WantFence {
			t.Error("ready and caught up, but did not ask")
		}
	})
}

func TestRegistrationIsRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tries := 0
		c := &controller{register: func(*kmsg.BrokerRegistrationRequest) (int64, error) {
			if tries++; tries < 4 {
				return 0, kerr.DuplicateBrokerRegistration
			}
			return 9, nil
		}}
		m := start(t, c)
		registered(m)
		if m.Epoch() != 9 || tries != 4 {
			t.Errorf("epoch %d after %d tries", m.Epoch(), tries)
		}
	})
}

func TestRegistrationFails(t *testing.T) {
	for _, tt := range []struct {
		err, want error
		why       error // the last error of the controller, which the reported error must wrap; may be nil
		after     time.Duration
	}{
		{kerr.InconsistentClusterID, ErrWrongCluster, nil, 0},
		{errors.New("nobody there"), ErrRegistrationTimeout, nil, time.Minute},
		{kerr.DuplicateBrokerRegistration, ErrRegistrationTimeout, kerr.DuplicateBrokerRegistration, time.Minute},
	} {
		synctest.Test(t, func(t *testing.T) {
			begin := time.Now()
			m := start(t, &controller{register: func(*kmsg.BrokerRegistrationRequest) (int64, error) { return 0, tt.err }})
			err := <-m.Failed()
			<-m.Stopped()
			if !errors.Is(err, tt.want) || time.Since(begin) != tt.after {
				t.Errorf("%v after %v, want %v after %v", err, time.Since(begin), tt.want, tt.after)
			}
			if tt.why != nil && (!errors.Is(err, tt.why) || errors.Is(err, context.DeadlineExceeded)) {
				t.Errorf("%v does not say %v", err, tt.why)
			}
		})
	}
}

// up returns a manager in state Running.
func up(t *testing.T, c *controller) *Manager {
	m := start(t, c)
	m.ReadyToUnfence()
	registered(m)
	publish(t, m, 7, true, true)
	<-c.beats
	publish(t, m, 8, true, false)
	<-m.Unfenced()
	return m
}

func TestHeartbeatsAndRefencing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &controller{}
		m := up(t, c)
		begin := time.Now()
		<-c.beats
		<-c.beats
		if passed := time.Since(begin); passed != 4*time.Second {
			t.Errorf("two heartbeats after %v", passed)
		}
		publish(t, m, 20, true, true)
		if beat := <-c.beats; beat.WantFence || time.Since(begin) != 4*time.Second {
			t.Error("did not ask at once to be unfenced again")
		}
		m.DirectoryFailed(ids.DirectoryID{5})
		if beat := <-c.beats; len(beat.OfflineLogDirs) != 1 || time.Since(begin) != 4*time.Second {
			t.Error("did not tell of the failed directory at once")
		}
	})
}

func TestControlledShutdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		asked := 0
		c := &controller{heartbeat: func(r *kmsg.BrokerHeartbeatRequest, resp *kmsg.BrokerHeartbeatResponse) {
			if r.WantShutdown {
				asked++
				resp.ShouldShutdown = asked == 4
			}
		}}
		m := up(t, c)
		begin := time.Now()
		if err := m.Shutdown(context.Background()); err != nil || asked != 4 || time.Since(begin) != 3*shutdownPoll {
			t.Errorf("%v after %d questions and %v", err, asked, time.Since(begin))
		}
		if m.State() != Stopped {
			t.Errorf("state %v", m.State())
		}
	})
}

// The controller allows a broker to stop when all other brokers have applied the new leaders. The
// other brokers report this in their heartbeats. They must therefore send a heartbeat at once and not
// after the heartbeat interval.
func TestShutdownOfAnotherBrokerIsAnsweredAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &controller{}
		m := up(t, c)
		begin := time.Now()
		other := &records.RegisterBrokerRecord{BrokerID: 2, BrokerEpoch: 9, IncarnationID: ids.UUID{4}}
		img := replay(t, m, publish(t, m, 8, true, false), 9, other)
		synctest.Wait()
		if len(c.beats) > 0 {
			t.Fatal("a heartbeat for a broker that starts")
		}
		img = replay(t, m, img, 10, &records.BrokerRegistrationChangeRecord{BrokerID: 2, BrokerEpoch: 9, InControlledShutdown: 1})
		if beat := <-c.beats; beat.CurrentMetadataOffset != 10 || time.Since(begin) != 0 {
			t.Errorf("offset %d after %v", beat.CurrentMetadataOffset, time.Since(begin))
		}
		replay(t, m, img, 11, &records.BrokerRegistrationChangeRecord{BrokerID: 2, BrokerEpoch: 9, Fenced: 1})
		synctest.Wait()
		if len(c.beats) != 1 {
			t.Error("no heartbeat shows that this broker has outlived the fenced one")
		}
	})
}

func TestShutdownWithoutController(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &controller{heartbeat: func(r *kmsg.BrokerHeartbeatRequest, resp *kmsg.BrokerHeartbeatResponse) {
			resp.ErrorCode = kerr.StaleBrokerEpoch.Code
		}}
		m := start(t, c)
		registered(m)
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		if err := m.Shutdown(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v", err)
		}
	})
}

func TestShutdownBreaksAStuckRegistration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := start(t, &controller{register: func(*kmsg.BrokerRegistrationRequest) (int64, error) { return 0, errors.New("stuck") }})
		synctest.Wait()
		begin := time.Now()
		if err := m.Shutdown(context.Background()); err != nil || time.Since(begin) != 0 {
			t.Errorf("%v after %v", err, time.Since(begin))
		}
	})
}

// A controller detects that a broker has died when the connection with its heartbeats breaks. A new
// active controller has no such connection yet. So the broker sends it a heartbeat at once, and does not
// wait until the heartbeat interval has passed.
func TestNewControllerHearsOfTheBrokerAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &controller{}
		m := start(t, c)
		registered(m)
		m.ReadyToUnfence()
		publish(t, m, 7, true, false)
		<-m.Unfenced()
		synctest.Wait()
		for len(c.beats) > 0 {
			<-c.beats
		}
		m.HeartbeatNow()
		synctest.Wait()
		if len(c.beats) != 1 {
			t.Errorf("%d heartbeats", len(c.beats))
		}
	})
}

// If heartbeats are not answered, the next one is sent before the session of 9 s ends.
func TestHeartbeatsAreRepeatedWithinTheSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &controller{}
		c.silent.Store(true)
		m := start(t, c)
		defer m.Close()
		<-c.beats
		for range 3 {
			last := time.Now()
			<-c.beats
			if d := time.Since(last); d >= 9*time.Second {
				t.Errorf("the next heartbeat follows after %v", d)
			}
		}
	})
}
