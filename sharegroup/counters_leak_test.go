package sharegroup

import (
	"runtime"
	"testing"
	"weak"

	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
)

func TestKeptCountersDoNotKeepTheService(t *testing.T) {
	s, key := New(Options{}), deliverystate.Key{Group: "g"}
	c := s.countersOf(key)
	c.redeliveries.Add(1)
	s.releaseCounters(key)
	defer c.expiry.Stop()
	service := weak.Make(s)
	runtime.GC()
	if service.Value() != nil {
		t.Error("the timer of the counters keeps the service, and with it the whole broker")
	}
}
