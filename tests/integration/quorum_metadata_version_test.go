package integration

import (
	"context"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/loopback"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// level returns the finalized level of a feature.
func (b *broker) level(feature string) int16 {
	b.T.Helper()
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = "test", "1"
	for _, f := range ask[*kmsg.ApiVersionsResponse](b, req).FinalizedFeatures {
		if f.Name == feature {
			return f.MaxVersionLevel
		}
	}
	return 0
}

// setFeature changes the level of a feature. The upgrade type is that of UpdateFeatures: 1 is an upgrade,
// 2 is a downgrade that loses no metadata.
func (b *broker) setFeature(feature string, level int16, upgradeType int8) int16 {
	b.T.Helper()
	req := kmsg.NewPtrUpdateFeaturesRequest()
	req.TimeoutMillis = 10_000
	req.FeatureUpdates = []kmsg.UpdateFeaturesRequestFeatureUpdate{{Feature: feature, MaxVersionLevel: level, UpgradeType: upgradeType}}
	return ask[*kmsg.UpdateFeaturesResponse](b, req).ErrorCode
}

func (b *broker) unregisterController(id int32) int16 {
	b.T.Helper()
	req := kmsg.NewPtrUnregisterControllerRequest()
	req.ControllerID = id
	return ask[*kmsg.UnregisterControllerResponse](b, req).ErrorCode
}

// registerController registers a controller that does not exist, as a controller does at its start.
func (b *broker) registerController(id int32) {
	b.T.Helper()
	cl, err := loopback.NewClient(kgo.SeedBrokers(rig.BoundControllers.FindStringSubmatch(b.Stdout.String())[1]))
	if err != nil {
		b.T.Fatal(err)
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	req := kmsg.NewPtrControllerRegistrationRequest()
	req.ControllerID, req.IncarnationID = id, [16]byte{1}
	req.Listeners = []kmsg.ControllerRegistrationRequestListener{{Name: "CONTROLLER", Host: "localhost", Port: 1}}
	req.Features = []kmsg.ControllerRegistrationRequestFeature{{Name: "metadata.version", MinSupportedVersion: 7, MaxSupportedVersion: 32}}
	resp, err := cl.SeedBrokers()[0].Request(ctx, req)
	if err == nil {
		err = kerr.ErrorForCode(resp.(*kmsg.ControllerRegistrationResponse).ErrorCode)
	}
	if err != nil {
		b.T.Fatal(err)
	}
}

// A new node has the level of Kafka 4.3. From 4.4-IV0 it can return to that level, from the later levels
// of Kafka 4.4 it cannot.
func TestUpgradeToKafka44(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		const feature, up, down = "metadata.version", 1, 2
		b := startBroker(t)
		expectCode := func(what string, want *kerr.Error, got int16) {
			t.Helper()
			if want == nil && got != 0 || want != nil && got != want.Code {
				t.Fatalf("%s: got %v, want %v", what, kerr.ErrorForCode(got), want)
			}
		}
		if l := b.level(feature); l != 30 {
			t.Fatalf("a new node has metadata.version %d, want 30", l)
		}
		expectCode("share.version 2", nil, b.setFeature("share.version", 2, up))
		b.registerController(7)
		expectCode("unregister at 4.3-IV0", kerr.UnsupportedVersion, b.unregisterController(7))
		expectCode("4.4-IV2 with a controller that is missing it", kerr.InvalidUpdateVersion, b.setFeature(feature, 33, up))
		for _, step := range []struct {
			level int16
			kind  int8
			want  *kerr.Error
		}{{31, up, nil}, {30, down, nil}, {32, up, nil}, {31, down, kerr.InvalidUpdateVersion}} {
			expectCode(feature, step.want, b.setFeature(feature, step.level, step.kind))
		}
		if l := b.level(feature); l != 32 {
			t.Fatalf("metadata.version %d, want 32", l)
		}
	})
}

// A node that is formatted for Kafka 4.4 starts with its levels and keeps them. The registration of a
// controller can be removed there.
func TestFormattedForKafka44(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		file := rig.Configuration(t)
		rig.Launch(t, "format", "-c", file, "-t", node.ClusterID, "--standalone", "--release-version", "4.4").AwaitExit(0)
		b := &broker{rig.StartFormatted(t, file)}
		if mv, share := b.level("metadata.version"), b.level("share.version"); mv != 33 || share != 2 {
			t.Fatalf("metadata.version %d, share.version %d, want 33 and 2", mv, share)
		}
		b.registerController(7)
		for _, step := range []struct {
			id   int32
			want *kerr.Error
		}{{1, kerr.InvalidRequest}, {7, nil}, {7, kerr.ControllerIDNotRegistered}} {
			if code := b.unregisterController(step.id); step.want == nil && code != 0 || step.want != nil && code != step.want.Code {
				t.Errorf("unregister controller %d: %v, want %v", step.id, kerr.ErrorForCode(code), step.want)
			}
		}
		b.Send(syscall.SIGTERM)
		b.AwaitExit(0)
		if mv := (&broker{rig.StartFormatted(t, file)}).level("metadata.version"); mv != 33 {
			t.Errorf("metadata.version %d after a restart, want 33", mv)
		}
	})
}
