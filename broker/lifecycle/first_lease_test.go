package lifecycle

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/gregorbroker/gregor/internal/chans"
)

// The controller unfences the broker, but the response is lost. The broker's lease has no end until its first response,
// so the broker would go on leading after its session.
func TestBrokerServesOnlyAfterAResponseHasUnfencedIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &controller{}
		c.silent.Store(true)
		m := start(t, c)
		m.ReadyToUnfence()
		registered(m)
		publish(t, m, 7, true, true)
		<-c.beats
		publish(t, m, 8, true, false)
		<-c.beats // the first heartbeat has timed out
		synctest.Wait()
		if chans.IsClosed(m.Unfenced()) {
			t.Fatal("the broker serves clients without a response to a heartbeat")
		}
		c.silent.Store(false)
		<-c.beats
		answered := time.Now()
		<-m.Unfenced()
		if waited := time.Since(answered); waited > 0 {
			t.Errorf("the broker serves clients %v after the response", waited)
		}
	})
}
