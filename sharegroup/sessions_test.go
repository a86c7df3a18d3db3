package sharegroup

import (
	"testing"

	"github.com/gregorbroker/gregor/internal/fair"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// If other sessions have used up all partitions, each session may still have an equal part.
func TestPartitionsOfSessions(t *testing.T) {
	const part = 3
	for n, want := range map[int]error{part: nil, part + 1: ErrSessionLimit} {
		s, r := &Service{Options: Options{MaxSessions: maxPartitions / part}, partitions: maxPartitions}, &SessionRequest{}
		for i := range n {
			r.Add = append(r.Add, ids.TopicIDPartition{Partition: int32(i)})
		}
		if err := s.update(&session{}, r); err != want {
			t.Errorf("%d partitions: %v", n, err)
		}
	}
}

func TestOneApplicationCannotTakeAllSessions(t *testing.T) {
	s := &Service{Options: Options{MaxSessions: 64, SessionReserve: fair.Reserve{Size: 16}}}
	for s.takeSlot(&session{}, &fair.Owner{Client: "bulk"}) {
	}
	for range 3 {
		var x session
		if !s.takeSlot(&x, &fair.Owner{Client: "shop"}) {
			t.Fatal("another application gets no session")
		}
		s.releaseSlot(&x)
	}
}
