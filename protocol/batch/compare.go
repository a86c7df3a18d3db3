package batch

import (
	"encoding/binary"
	"hash/maphash"
)

// SameRecords reports whether a stored batch has the records of a sent one. A leader may have changed the compression,
// and compaction may have removed some records. A batch that cannot be read equals no other.
//
// It compares hashes, so that only one batch is decompressed at a time. Their seed is random, so a client cannot
// choose records that collide.
func (s *Scanner) SameRecords(stored, sent View, anyTimestamps bool) bool {
	defer s.Release()
	seed := maphash.MakeSeed()
	isComplete := stored.Count() == sent.Count()
	var kept Selection
	want, err := s.hashRecords(stored, seed, anyTimestamps, func(offsetDelta int32) bool {
		if !isComplete && offsetDelta >= 0 && offsetDelta <= stored.LastOffsetDelta() {
			kept.Add(offsetDelta)
		}
		return true
	})
	if err != nil {
		return false
	}
	got, err := s.hashRecords(sent, seed, anyTimestamps, func(offsetDelta int32) bool {
		return isComplete || kept.Has(offsetDelta)
	})
	return err == nil && got == want
}

func (s *Scanner) hashRecords(v View, seed maphash.Seed, anyTimestamps bool, counts func(int32) bool) (uint64, error) {
	if err := s.Reset(v); err != nil {
		return 0, err
	}
	var hash maphash.Hash
	hash.SetSeed(seed)
	write := func(p []byte) { _, _ = hash.Write(p) }
	var r Record
	var timestamp [8]byte
	for {
		bodyBytes, ok := s.nextHead(&r)
		if !ok {
			return hash.Sum64(), s.Err()
		}
		if !counts(r.OffsetDelta) {
			s.readBody(bodyBytes, discard)
			continue
		}
		if !anyTimestamps {
			binary.BigEndian.PutUint64(timestamp[:], uint64(r.Timestamp))
		}
		write(timestamp[:])
		s.readBody(bodyBytes, write)
	}
}
