package controller

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/raftio"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// askers simulates the active controller. Each element is one response. After the last element it does
// not respond.
type askers struct {
	answers []func(context.Context) (int16, error)
	asked   []*kmsg.ControllerRegistrationRequest
}

func (a *askers) Do(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	a.asked = append(a.asked, req.(*kmsg.ControllerRegistrationRequest))
	answer := silence
	if len(a.answers) > 0 {
		answer, a.answers = a.answers[0], a.answers[1:]
	}
	code, err := answer(ctx)
	resp := req.ResponseKind().(*kmsg.ControllerRegistrationResponse)
	resp.ErrorCode = code
	return resp, err
}

func silence(ctx context.Context) (int16, error) {
	<-ctx.Done()
	return 0, ctx.Err()
}

func code(c int16) func(context.Context) (int16, error) {
	return func(context.Context) (int16, error) { return c, nil }
}

// TestRegistersUntilAcknowledged: the controller repeats its registration if the active controller
// does not respond, refuses the registration, or is unreachable. After an acknowledgement the
// controller registers again only if another process has replaced its registration.
func TestRegistersUntilAcknowledged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := &askers{answers: []func(context.Context) (int16, error){
			silence, code(kerr.UnknownServerError.Code), func(context.Context) (int16, error) { return 0, errors.New("no route") }, code(0), code(0)}}
		r := newRegistrar(&Options{Config: new(configs.Values), Raft: raftio.Options{NodeID: 7, Logger: zap.NewNop()}, Incarnation: ids.UUID{9}, Active: a,
			Endpoints: []image.Endpoint{{Name: "CONTROLLER", Host: "h", Port: 9, SecurityProtocol: 3}}})
		img := image.Empty()
		step := func(recs ...records.Record) {
			d := image.NewDelta(img)
			for _, rec := range recs {
				if err := d.Replay(rec); err != nil {
					t.Fatal(err)
				}
			}
			img = d.Apply(image.Provenance{})
			r.publish(d, img)
			time.Sleep(time.Minute) // fake time: lets all goroutines finish
			synctest.Wait()
		}
		r.start()
		step(&records.FeatureLevelRecord{Name: image.MetadataVersionFeature, FeatureLevel: 14})
		if len(a.asked) != 0 {
			t.Fatal("registered below the metadata version that allows it")
		}
		step(&records.FeatureLevelRecord{Name: image.MetadataVersionFeature, FeatureLevel: 20})
		if len(a.asked) != 4 {
			t.Fatalf("asked %d times", len(a.asked))
		}
		if q := a.asked[0]; q.ControllerID != 7 || q.IncarnationID != [16]byte{9} || len(q.Listeners) != 1 || q.Listeners[0].SecurityProtocol != 3 || len(q.Features) != len(image.RegisteredFeatures("")) {
			t.Errorf("asked %+v", q)
		}
		step(&records.TopicRecord{Name: "t", TopicID: ids.TopicID{1}})
		step(&records.RegisterControllerRecord{ControllerID: 7, IncarnationID: ids.UUID{9}})
		if len(a.asked) != 4 {
			t.Fatalf("asked again though acknowledged, %d times in all", len(a.asked))
		}
		step(&records.RegisterControllerRecord{ControllerID: 7, IncarnationID: ids.UUID{8}})
		if len(a.asked) != 5 {
			t.Errorf("another process registered in our place: asked %d times", len(a.asked))
		}
		step(&records.FeatureLevelRecord{Name: image.MetadataVersionFeature, FeatureLevel: 21})
		r.stop() // while a request is unanswered
	})
}

func TestTwoProcessesWithOneIDTakeTurnsSlowly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		var both []*registrar
		img, written := image.Empty(), 0
		write := func(rec records.Record) {
			mu.Lock()
			defer mu.Unlock()
			if written++; written > 100 {
				return
			}
			d := image.NewDelta(img)
			if err := d.Replay(rec); err != nil {
				t.Error(err)
			}
			img = d.Apply(image.Provenance{})
			for _, r := range both {
				r.publish(d, img)
			}
		}
		core, logs := observer.New(zap.WarnLevel)
		for _, incarnation := range []ids.UUID{{8}, {9}} {
			accept := func(context.Context) (int16, error) {
				write(&records.RegisterControllerRecord{ControllerID: 7, IncarnationID: incarnation})
				return 0, nil
			}
			a := &askers{answers: slices.Repeat([]func(context.Context) (int16, error){accept}, 100)}
			r := newRegistrar(&Options{Config: new(configs.Values), Raft: raftio.Options{NodeID: 7, Logger: zap.New(core)}, Incarnation: incarnation, Active: a})
			both = append(both, r)
			r.start()
		}
		write(&records.FeatureLevelRecord{Name: image.MetadataVersionFeature, FeatureLevel: 20})
		time.Sleep(time.Minute)
		for _, r := range both {
			r.stop()
		}
		if written > 20 || logs.FilterMessageSnippet("its own node.id").Len() == 0 {
			t.Errorf("%d records in a minute, and the warnings %v", written, logs.All())
		}
	})
}
