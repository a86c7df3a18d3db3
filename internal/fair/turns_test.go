package fair

import (
	"context"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"
)

func TestApplicationsTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		turns, served := NewTurns(1), make(chan string, 10)
		turns.Take(t.Context(), nil)
		for i, name := range "aaaaabbc" {
			go func() {
				turns.Take(t.Context(), &Owner{Client: string(name), Address: netip.AddrFrom4([4]byte{127, 0, 0, byte(i)})})
				served <- string(name)
			}()
			synctest.Wait()
		}
		for _, name := range []string{"a", "d"} { // behind its own application, and behind others
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			if turns.Take(ctx, &Owner{Client: name}) {
				t.Fatalf("%s got a slot, want none", name)
			}
			cancel()
		}
		order := ""
		for range 8 {
			turns.Release()
			order += <-served
			synctest.Wait()
		}
		if order != "abcabaaa" || turns.queues.Len() > 0 {
			t.Errorf("the order is %s and %d queues remain, want abcabaaa and none", order, turns.queues.Len())
		}
	})
}
