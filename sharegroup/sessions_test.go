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

// A fetch that does not change its session needs neither the lock of another group nor that of the limits.
func TestGroupsDoNotWaitForEachOther(t *testing.T) {
	s := New(Options{MaxSessions: 8, Clock: func() int64 { return 0 }})
	r := &SessionRequest{Group: "a", Member: "m", Conn: &testConn{}, Add: []ids.TopicIDPartition{{Partition: 1}}}
	if _, err := s.Open(r); err != nil {
		t.Fatal(err)
	}
	s.limitsMu.Lock()
	for i := range s.stripes {
		if st := &s.stripes[i]; st != s.stripeOf("a") {
			st.mu.Lock()
		}
	}
	r.Epoch++
	if partitions, err := s.Open(r); err != nil || len(partitions) != 1 {
		t.Errorf("partitions %v, error %v", partitions, err)
	}
}

func TestRefusedPartitionsDoNotJoinTheSession(t *testing.T) {
	s, x := &Service{Options: Options{MaxSessions: maxPartitions}, partitions: maxPartitions}, &session{}
	first, second := ids.TopicIDPartition{Partition: 1}, ids.TopicIDPartition{Partition: 2}
	addsFirst := &SessionRequest{Add: []ids.TopicIDPartition{first}}
	err := s.update(x, &SessionRequest{Add: []ids.TopicIDPartition{first, second}})
	if err != ErrSessionLimit || !x.isChangedBy(addsFirst) {
		t.Fatalf("error %v, session %v", err, x.contains)
	}
	if err := s.update(x, addsFirst); err != nil || x.isChangedBy(addsFirst) {
		t.Fatalf("error %v, session %v", err, x.contains)
	}
	if err := s.update(x, &SessionRequest{Forget: addsFirst.Add}); err != nil || !x.isChangedBy(addsFirst) {
		t.Errorf("error %v, session %v", err, x.contains)
	}
}
