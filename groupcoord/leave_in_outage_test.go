package groupcoord

import (
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kerr"
)

// twoShareMembers returns the members of a share group that have divided four partitions.
func twoShareMembers(t *testing.T, h *testCoordinator) (a, b *shareClient) {
	h.lead(1)
	a, b = &shareClient{h: h, id: "a"}, &shareClient{h: h, id: "b"}
	for range 3 {
		a.heartbeat()
		b.heartbeat()
		h.wait(1000)
	}
	if len(a.has) != len("[0 1]") || len(b.has) != len("[0 1]") {
		t.Fatalf("the members have %s and %s", a.has, b.has)
	}
	return a, b
}

// A member that sends no heartbeat to a new coordinator has probably left. If it was only slow, it continues.
func TestShareMemberLeavesWhileItsCoordinatorIsAway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newTestCoordinator(nil)
		defer h.close()
		a, b := twoShareMembers(t, h)
		h.resign()
		h.lead(2)
		a.heartbeat()
		h.wait(5000)
		if a.heartbeat(); len(a.has) != len("[0 1]") {
			t.Fatalf("after one heartbeat interval, a has %s", a.has)
		}
		h.wait(3000)
		if a.heartbeat(); a.has != "[0 1 2 3]" {
			t.Fatalf("without b, a has %s", a.has)
		}
		epoch := a.epoch
		h.wait(5000)
		if a.heartbeat(); a.epoch != epoch {
			t.Fatalf("the epoch grows from %d to %d without a change", epoch, a.epoch)
		}
		code := b.heartbeat()
		h.wait(1000)
		if code != 0 || a.heartbeat() != 0 || b.heartbeat() != 0 || len(a.has) != len("[0 1]") || len(b.has) != len("[0 1]") || a.has == b.has {
			t.Fatalf("b returns with error %d, and the members have %s and %s", code, a.has, b.has)
		}
	})
}

// The coordinator cannot write while a member leaves. It must remove the member as soon as it can.
func TestMemberLeavesWhileTheCoordinatorCannotWrite(t *testing.T) {
	outage := func(t *testing.T, h *testCoordinator, leave func() int16) {
		h.log.Fail = func(int32) error { return kerr.NotEnoughReplicas }
		if leave() == 0 {
			t.Fatal("the member has left")
		}
		h.wait(1000)
		h.log.Fail = nil
		h.wait(1000)
		h.wait(1000)
	}
	synctest.Test(t, func(t *testing.T) {
		h := newTestCoordinator(nil)
		defer h.close()
		a, b := twoShareMembers(t, h)
		b.epoch = -1
		outage(t, h, b.heartbeat)
		if a.heartbeat(); a.has != "[0 1 2 3]" {
			t.Errorf("the other member of the share group has %s", a.has)
		}
	})
	synctest.Test(t, func(t *testing.T) {
		h := newTestCoordinator(nil)
		defer h.close()
		h.lead(1)
		a, b := &consumerClient{h: h, id: "a"}, &consumerClient{h: h, id: "b"}
		b.heartbeat(nil)
		a.heartbeat(nil)
		b.epoch = -1
		outage(t, h, func() int16 { return b.heartbeat(nil) })
		if a.heartbeat(nil); a.owns() != "[0 1 2 3]" {
			t.Errorf("the other member of the consumer group has %s", a.owns())
		}
	})
}
