package keyhash

import (
	"hash/maphash"
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"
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

func TestIndexHasThePartitionsWithAValue(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		x := &Index{seed: maphash.MakeSeed(), first: map[uint64]int32{}, more: map[uint64][]int32{}}
		model := map[string]map[int32]bool{"a": {}, "b": {}}
		for range 40 {
			key, partition := rapid.SampledFrom([]string{"a", "b"}).Draw(t, "key"), rapid.Int32Range(0, 3).Draw(t, "partition")
			hasValue := rapid.Bool().Draw(t, "value")
			x.Set([]byte(key), partition, hasValue)
			model[key][partition] = true
			if !hasValue {
				delete(model[key], partition)
			}
			got := x.Partitions(nil, []byte(key))
			if slices.Sort(got); !slices.Equal(got, slices.Sorted(maps.Keys(model[key]))) {
				t.Fatalf("%s is in %v, want %v", key, got, model[key])
			}
		}
	})
}
