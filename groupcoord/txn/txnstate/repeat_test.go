package txnstate

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
)

// failOver replaces the store by one that has loaded only the last record, as after a compaction.
func (m *machine) failOver() {
	last := m.log[len(m.log)-1]
	m.store = New()
	if err := m.store.Replay(last.Key, last.Value); err != nil {
		m.t.Fatal(err)
	}
}

// A producer repeats a raise of its epoch at each new coordinator, until another producer takes the transactional id.
func TestRepeatedRaiseGetsTheFirstAnswer(t *testing.T) {
	for version := range int16(3) {
		for _, epoch := range []int16{0, lastEpoch - 1, lastEpoch} {
			for _, ongoing := range []bool{false, true} {
				m := newMachine(t, version)
				p := Producer{m.init(nil).Producer.ID, epoch}
				m.store.Get("x").Value.ProducerEpoch = epoch
				if ongoing {
					m.add(p)
					abort := m.init(&p)
					m.failOver()
					m.complete(abort)
				}
				want := Producer{p.ID, epoch + 1}
				if epoch == lastEpoch {
					want = Producer{p.ID + 1, 0}
				}
				for range 3 {
					if d := m.init(&p); d.Err != nil || d.Producer != want {
						t.Errorf("version %d, epoch %d, ongoing %t: %+v", version, epoch, ongoing, d)
					}
					m.failOver()
				}
				m.add(want)
				m.complete(m.init(nil)) // the other producer has yet to repeat its request
				for _, zombie := range []Producer{p, want} {
					if d := m.init(&zombie); d.Err != kerr.ProducerFenced {
						t.Errorf("version %d, epoch %d, ongoing %t: the zombie %v gets %+v", version, epoch, ongoing, zombie, d)
					}
				}
			}
		}
	}
}
