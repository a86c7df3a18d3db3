package history

import (
	"slices"
)

// RoundRobin checks the records of one consumer while they arrive. It needs no offsets and stores no records. The producers
// have ids from 0, and each sends its record N (from 0) to partition N modulo the number of partitions.
type RoundRobin struct {
	where string
	next  [][]int64 // by producer and partition, the number of the record that must come next
}

// NewRoundRobin returns the check of a consumer that has read nothing.
func NewRoundRobin(where string, producers, partitions int) *RoundRobin {
	r := &RoundRobin{where: where, next: make([][]int64, producers)}
	for id := range r.next {
		for p := range int64(partitions) {
			r.next[id] = append(r.next[id], p)
		}
	}
	return r
}

// Read checks the next record of a partition. It reports these violations:
//
//   - phantom: nobody sends the record to this partition
//   - duplicate: the record was read before
//   - poll-skip: an earlier record of the producer in this partition was not read
func (r *RoundRobin) Read(partition int, v Value) []Violation {
	f := findings{where: r.where}
	partitions := int64(len(r.next[0]))
	knownProducer := v.Producer >= 0 && int(v.Producer) < len(r.next)
	switch {
	case !knownProducer || v.N < 0 || v.N%partitions != int64(partition):
		f.add("phantom", "nobody sent record %v to partition %d", v, partition)
	case v.N < r.next[v.Producer][partition]:
		f.add("duplicate", "record %v in partition %d", v, partition)
	case v.N > r.next[v.Producer][partition]:
		f.add("poll-skip", "partition %d has record %v in place of number %d", partition, v, r.next[v.Producer][partition])
	default:
		r.next[v.Producer][partition] += partitions
	}
	return f.violations()
}

// Progress returns how many records of a producer were read, and the number of its first record that was not read. The
// consumer has read exactly the first n records if both results are n.
func (r *RoundRobin) Progress(producer int) (read, firstUnread int) {
	next := r.next[producer]
	for _, n := range next {
		read += int(n) / len(next)
	}
	return read, int(slices.Min(next))
}
