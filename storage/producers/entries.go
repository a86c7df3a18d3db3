package producers

import (
	"maps"
	"slices"

	"github.com/gregorbroker/gregor/protocol/ids"
)

// A producer is either in State.producers or in State.packed. The functions of this file hide the difference.

// EntryBytes is about the memory of a producer that is not packed.
const EntryBytes = 240

// loneBytes is the same for the only producer of a partition, whose map has room for eight.
const loneBytes = 400

// packFrom is the number of producers from which a state packs those whose transactions end. Most partitions have a
// few producers that go on, and unpacking would cost them an allocation per transaction.
const packFrom = 16

// Len returns the number of producers.
func (s *State) Len() int { return len(s.producers) + s.packed.count }

// Bytes returns about the memory of the producers.
func (s *State) Bytes() int {
	if len(s.producers) == 1 {
		return loneBytes + s.packed.bytes()
	}
	return len(s.producers)*EntryBytes + s.packed.bytes()
}

// find returns a producer for reading, or nil. A packed producer is copied to the buffer, which can be on the stack.
func (s *State) find(id int64, buffer *producer) *producer {
	if p := s.producers[id]; p != nil {
		return p
	}
	if e := s.packed.get(id); e != nil {
		return e.unpack(buffer)
	}
	return nil
}

// activate returns a producer for writing. It unpacks or creates the producer if necessary. The caller must call
// settle after the change.
func (s *State) activate(id int64) *producer {
	if p := s.producers[id]; p != nil {
		return p
	}
	p := &producer{id: id, epoch: noEpoch, coordinatorEpoch: -1, lastTimestamp: -1, txnFirst: ids.NoOffset}
	if e := s.packed.get(id); e != nil {
		e.unpack(p)
		s.packed.remove(id)
	}
	if s.producers == nil {
		s.producers = map[int64]*producer{}
	}
	s.producers[id] = p
	return p
}

// settle packs a changed producer, or schedules its expiry.
func (s *State) settle(p *producer, afterMarker bool) {
	if !afterMarker || len(s.producers) <= packFrom {
		s.byAge.update(p)
		return
	}
	s.byAge.remove(p)
	delete(s.producers, p.id)
	s.packed.put(pack(p))
}

// inOrder yields the producers for reading, ordered by id. A pointer is valid only until the next one is yielded.
func (s *State) inOrder(yield func(*producer) bool) {
	unpacked := slices.AppendSeq(make([]int64, 0, len(s.producers)), maps.Keys(s.producers))
	slices.Sort(unpacked)
	var buffer producer
	for e := range s.packed.all {
		for ; len(unpacked) > 0 && unpacked[0] < e.id; unpacked = unpacked[1:] {
			if !yield(s.producers[unpacked[0]]) {
				return
			}
		}
		if !yield(e.unpack(&buffer)) {
			return
		}
	}
	for _, id := range unpacked {
		if !yield(s.producers[id]) {
			return
		}
	}
}
