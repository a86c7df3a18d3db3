package keyhash

import (
	"slices"
	"testing"
)

// kcat has chosen these of 7 partitions, with librdkafka's partitioners consistent_random, fnv1a_random and murmur2_random.
func TestKeysGoWhereLibrdkafkaPutsThem(t *testing.T) {
	for p, want := range map[Partitioner][]int32{CRC32: {3, 5, 2}, FNV1a: {2, 5, 1}, Murmur2: {6, 0, 5}} {
		fitting := allFitting()
		for i, key := range []string{"Müller", "ann", "bob"} {
			if got := p.Partition([]byte(key), 7); got != want[i] {
				t.Errorf("%s puts %s into partition %d, want %d", p, key, got, want[i])
			}
			fitting = fitting.narrowed([]byte(key), want[i], 7)
		}
		if !slices.Equal(fitting, Fitting{p}) {
			t.Errorf("the keys of %s fit %v", p, fitting)
		}
	}
}
