package fetchsession

import "testing"

// If sessions shared a lock, this test would not end.
func TestBusySessionDelaysNoOther(t *testing.T) {
	c := New(2, func() int64 { return 0 })
	fetch := func(id, epoch int32) int32 {
		f, err := c.Open(&Request{ID: id, Epoch: epoch, Partitions: []Partition{{Key: Key{Name: "t"}}}})
		if err == nil {
			id, err = f.Reply(make([]Result, 1), make([]bool, 1))
		}
		if err != nil || id == 0 {
			t.Fatalf("session %d: %v", id, err)
		}
		return id
	}
	busy, other := fetch(0, initialEpoch), fetch(0, initialEpoch)
	c.lock(c.sessions[busy])
	defer c.unlock(c.sessions[busy])
	fetch(other, 1)
}
