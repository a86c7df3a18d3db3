package keyhash

import (
	"context"
	"fmt"
	"hash/maphash"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tools/admin/record"
)

// Index has the partitions in which each key of a topic has a value. It stores digests, of which two collide with a chance
// of 1 in 10^12 for each lookup. Only one goroutine may use it.
type Index struct {
	maxKeys int
	seed    maphash.Seed
	first   map[uint64]int32
	more    map[uint64][]int32 // for the few keys that are in several partitions
	next    map[int32]int64    // by partition: the offset at which Update continues
}

// NewIndex returns an index without keys. Each million of them needs up to 50 MB.
func NewIndex(millions int) *Index {
	return &Index{maxKeys: millions * 1_000_000, seed: maphash.MakeSeed(), first: map[uint64]int32{}, more: map[uint64][]int32{}, next: map[int32]int64{}}
}

// Update reads the records that are new since the last call. It needs READ on the topic. An open transaction may end either
// way, so its values count, and its tombstones do not.
func (x *Index) Update(ctx context.Context, cl *kgo.Client, topic string) error {
	s, err := newScanner(ctx, cl, topic)
	if err != nil {
		return err
	}
	logs, err := s.logsWithRecords(ctx, s.topics.Partitions(topic))
	if err != nil {
		return err
	}
	for i, l := range logs {
		logs[i].from = max(l.from, x.next[l.partition])
		logs[i].decided = logs[i].from
	}
	err = s.scan(ctx, logs, scanBytes, func(r *record.Record) error {
		if r.Key != nil && (r.Value != nil || r.Transaction == "") {
			x.Set(r.Key, r.Partition, r.Value != nil)
		}
		if len(x.first) > x.maxKeys {
			return fmt.Errorf("the topic has more than %d million keys", x.maxKeys/1_000_000)
		}
		return nil
	})
	for _, l := range logs {
		x.next[l.partition] = l.decided
	}
	return err
}

// Partitions appends those in which a key has a value.
func (x *Index) Partitions(list []int32, key []byte) []int32 {
	digest := maphash.Bytes(x.seed, key)
	if first, isKnown := x.first[digest]; isKnown {
		return append(append(list, first), x.more[digest]...)
	}
	return list
}

// Set records a value or a tombstone.
func (x *Index) Set(key []byte, partition int32, hasValue bool) {
	digest := maphash.Bytes(x.seed, key)
	first, isKnown := x.first[digest]
	more := x.more[digest]
	switch {
	case hasValue && !isKnown:
		x.first[digest] = partition
	case hasValue && partition != first && !slices.Contains(more, partition):
		x.more[digest] = append(more, partition)
	case hasValue || !isKnown:
	case partition == first && len(more) == 0:
		delete(x.first, digest)
		delete(x.more, digest)
	case partition == first:
		x.first[digest], x.more[digest] = more[0], more[1:]
	case len(more) > 0:
		x.more[digest] = slices.DeleteFunc(more, func(p int32) bool { return p == partition })
	}
}
