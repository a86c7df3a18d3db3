package modern

import "testing"

// onePartition is an image whose topics have one partition, with replicas in the given racks.
type onePartition struct {
	Image
	racks []string
}

func (onePartition) Topic(name string) (Topic, bool) { return Topic{Name: name, Partitions: 1}, true }
func (p onePartition) Racks(string, int32) []string  { return p.racks }

func TestOrderOfRacksChangesTheHashOnlyIfRequested(t *testing.T) {
	for _, ordered := range []bool{false, true} {
		hash := func(racks ...string) int64 {
			u := NewSubscriptions()
			u.HashRackOrder = ordered
			return u.Hash(u.SetOf([]string{"t"}), onePartition{racks: racks})
		}
		if differ := hash("a", "b") != hash("b", "a"); differ != ordered {
			t.Errorf("with HashRackOrder = %v the hashes differ: %v", ordered, differ)
		}
	}
}
