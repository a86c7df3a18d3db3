package sharegroup

import (
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/sharegroup/window"
	"github.com/twmb/franz-go/pkg/kerr"
)

// A lock expires while an acknowledgement is being stored, and then the acknowledgement fails. The
// record must become available, although nothing else happens in the partition (KAFKA-19476).
func TestRecordIsReleasedWhenItsAcknowledgementFailsAfterTheDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &simulation{t: t, rng: rand.New(rand.NewPCG(1, 1)), states: newCoordinator(nil), log: []window.Batch{{First: 0, Last: 0}}, began: time.Now().Add(-faultTime)}
		s.elect()
		for _, member := range []string{"a", "b"} {
			if _, err := s.leader.Open(&SessionRequest{Group: "g", Member: member, Conn: &testConn{}}); err != nil {
				t.Fatal(err)
			}
		}
		p := s.leader.Partition(testKey, 1)
		synctest.Wait() // until the partition is loaded
		acquire := func(member string) int {
			got, _, err := p.Acquire(&window.Request{Member: member, MaxRecords: 1, Now: p.service.Clock()}, s.read, nil)
			if err != nil {
				t.Fatal(err)
			}
			return len(got)
		}
		if acquire("a") != 1 {
			t.Fatal("nothing acquired")
		}
		s.states.delay, s.states.refuse = 2*time.Second, true
		result := make(chan error, 1)
		p.Acknowledge("a", []window.Ack{{Types: []int8{window.Accept}}}, func(err error) { result <- err })
		if err := <-result; err == nil {
			t.Fatal("the acknowledgement succeeded")
		}
		synctest.Wait()
		if acquire("b") != 1 {
			t.Fatal("the record is still locked")
		}
		time.Sleep(time.Minute) // the coordinator finishes its work
	})
}

// When another broker leads a partition, the partition is freed after its locks have expired, even if
// no member uses it.
func TestPartitionsOfOtherLeadersAreFreed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &simulation{t: t, states: newCoordinator(nil)}
		s.elect()
		if _, err := s.leader.Open(&SessionRequest{Group: "g", Member: "a", Conn: &testConn{}}); err != nil {
			t.Fatal(err)
		}
		kept, moved := testKey, testKey
		moved.Partition = 1
		s.leader.Partition(kept, 1)
		s.leader.Partition(moved, 1)
		synctest.Wait()
		for range 2 {
			s.leader.Resign(func(k deliverystate.Key, _ ids.LeaderEpoch) bool { return k == kept })
		}
		if s.leader.Known(moved) == nil {
			t.Error("members cannot acknowledge the records that they have")
		}
		time.Sleep(time.Minute)
		if s.leader.Known(moved) != nil || s.leader.Known(kept) == nil {
			t.Error("the wrong partitions were freed")
		}
	})
}

// Rejected records are written to the dead-letter topic, one write at a time, and then leave the
// window. This also happens after the member has left. When another broker becomes the leader, that
// broker writes the remaining records.
func TestDeadLettersAreWrittenInTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &simulation{t: t, rng: rand.New(rand.NewPCG(1, 1)), states: newCoordinator(nil), log: []window.Batch{{First: 0, Last: 9}}, began: time.Now().Add(-faultTime)}
		s.elect()
		settings := s.settings("g")
		settings.DeadLetters = true
		s.leader.Settings = func(string) Settings { return settings }
		var written []window.DeadLetter
		var finish func(error)
		s.leader.WriteDeadLetters = func(w LetterWrite, done func(LetterResult)) {
			if finish != nil {
				t.Error("two writes at a time")
			}
			written, finish = append(written, w.Letters...), func(err error) {
				if err != nil {
					w.Letters = nil
				}
				done(LetterResult{Finished: w.Letters, Err: err})
			}
		}
		c := &testConn{}
		if _, err := s.leader.Open(&SessionRequest{Group: "g", Member: "a", Conn: c}); err != nil {
			t.Fatal(err)
		}
		p := s.leader.Partition(testKey, 1)
		synctest.Wait()
		if _, _, err := p.Acquire(&window.Request{Member: "a", MaxRecords: 10, Now: p.service.Clock()}, s.read, nil); err != nil {
			t.Fatal(err)
		}
		for _, offset := range []ids.Offset{3, 5, 7} {
			p.Acknowledge("a", []window.Ack{{First: offset, Last: offset, Types: []int8{window.Reject}}}, func(error) {})
			synctest.Wait()
		}
		c.end()
		for _, err := range []error{nil, kerr.NotLeaderForPartition} {
			done := finish
			finish = nil
			done(err)
			synctest.Wait()
		}
		if len(written) != 3 || written[0].First != 3 || written[1].First != 5 || written[2].First != 7 || finish != nil {
			t.Errorf("written: %+v", written)
		}
		if got := s.states.records[3].DeliveryState; got != deliverystate.Archived {
			t.Errorf("record 3 has the state %d", got)
		}
		if got := s.states.records[7].DeliveryState; got != deliverystate.Archiving {
			t.Errorf("record 7 has the state %d, so that no leader writes it", got)
		}
	})
}

// The window has no records and so makes no write. Only a repeated check can find that the state was replaced.
func TestFailedCheckOfTheStateIsRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &simulation{t: t, states: newCoordinator(nil)}
		s.elect()
		if _, err := s.leader.Open(&SessionRequest{Group: "g", Member: "a", Conn: &testConn{}}); err != nil {
			t.Fatal(err)
		}
		p := s.leader.Partition(testKey, 1)
		synctest.Wait()
		s.states.readError, s.states.epoch = kerr.CoordinatorNotAvailable, 5
		p.Admit("a", true)
		synctest.Wait()
		if p.Current() != p {
			t.Fatal("the members do not continue with the window")
		}
		s.states.readError = nil
		p.Admit("a", false)
		synctest.Wait()
		if p.Current() == p {
			t.Error("the outdated window is still used")
		}
		time.Sleep(time.Minute) // the coordinator finishes its work
	})
}
