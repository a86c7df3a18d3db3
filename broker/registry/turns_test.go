package registry

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gregorbroker/gregor/internal/fair"
)

func TestManyTopicsGiveAnApplicationNoMoreTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const turnsPerCheck = 20
		all := newTurns(1)
		check := func(topic, client string) {
			turn := all.admit(t.Context(), topic, &fair.Owner{Client: client})
			defer turn.end()
			for range turnsPerCheck {
				turn.proceed()
				time.Sleep(turnLength)
			}
		}
		var bulk sync.WaitGroup
		defer bulk.Wait()
		for i := range 200 {
			bulk.Go(func() { check(fmt.Sprint(i), "bulk") })
		}
		synctest.Wait()
		began := time.Now()
		check("orders", "shop")
		// The checks that have begun must end first. Then at least every third turn is the shop's.
		if took, most := time.Since(began), (checksPerCore+4)*turnsPerCheck*turnLength; took > most {
			t.Errorf("the check took %v of virtual time, want at most %v", took, most)
		}
	})
}
