package partlog

import (
	"cmp"
	"encoding/binary"
	"hash/crc32"
	"maps"
	"slices"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/epochs"
)

// storedEntry is an entry of SegmentListFile. All entries have one size, so a reader can skip a damaged one.
//
//	uint8 kind | uint8 1 if flushed | int64 offset | int64 end | int64 number | int32 aborts | CRC-32
//
//	kind      offset                        end                               number
//	1 sealed  base offset                   base offset of the next segment   bytes
//	2 hole    base offset                   end of the missing offsets        bytes that the segment had
//	3 active  base offset                   0                                 0
//	4 newest  base offset                   last offset of the newest batch   bytes
//	5 epoch   first offset in the segment   0                                 leader epoch
//	6 arrival base offset                   time in ms since 1970             bytes
//
// The first three kinds describe a segment, and replace an earlier entry with the same base offset.
type storedEntry struct {
	kind        entryKind
	isFlushed   bool
	offset, end ids.Offset
	number      int64
	aborts      int32
}

const listEntrySize = 34

type entryKind uint8

const (
	sealedEntry entryKind = iota + 1
	// holeEntry describes a sealed segment whose records are missing.
	holeEntry
	// activeEntry exists only for its aborts, or for the entries that follow it.
	activeEntry
	// newestEntry follows its segment's entry if many batches follow the one with the largest timestamp. It confirms the
	// end of the time index, so that the headers of these batches need not be read after each start.
	newestEntry
	// epochEntry precedes its segment's entry, once for each leader epoch of the segment's offsets. If the segment is
	// lost together with leader-epoch-checkpoint, nothing else shows where these epochs begin.
	epochEntry
	// arrivalEntry follows its segment's entry, and applies while the segment has the same size (arrival.go).
	arrivalEntry
)

func (e storedEntry) appendTo(b []byte) []byte {
	start, flushed := len(b), byte(0)
	if e.isFlushed {
		flushed = 1
	}
	b = append(b, byte(e.kind), flushed)
	for _, n := range [...]int64{int64(e.offset), int64(e.end), e.number} {
		b = binary.BigEndian.AppendUint64(b, uint64(n))
	}
	b = binary.BigEndian.AppendUint32(b, uint32(e.aborts))
	return binary.BigEndian.AppendUint32(b, crc32.ChecksumIEEE(b[start:]))
}

func parseEntry(b []byte) storedEntry {
	return storedEntry{
		kind:      entryKind(b[0]),
		isFlushed: b[1] == 1,
		offset:    ids.Offset(binary.BigEndian.Uint64(b[2:])),
		end:       ids.Offset(binary.BigEndian.Uint64(b[10:])),
		number:    int64(binary.BigEndian.Uint64(b[18:])),
		aborts:    int32(binary.BigEndian.Uint32(b[26:])),
	}
}

// appendTo appends the entry of the segment, its arrivalEntry and its newestEntry.
func (e listEntry) appendTo(b []byte) []byte {
	stored := storedEntry{sealedEntry, e.isFlushed, e.base, e.next, e.size, e.aborts}
	if e.isHole {
		stored.kind = holeEntry
	} else if e.next == 0 {
		stored.kind = activeEntry
	}
	b = stored.appendTo(b)
	if e.arrival.size > 0 {
		b = storedEntry{kind: arrivalEntry, offset: e.base, end: ids.Offset(e.arrival.ms), number: e.arrival.size}.appendTo(b)
	}
	if e.newest.size == 0 {
		return b
	}
	return storedEntry{kind: newestEntry, offset: e.base, end: e.newest.offset, number: e.newest.size}.appendTo(b)
}

// parseList reads the entries of one version. Each has entrySize bytes, and ends with a CRC-32. Damaged ones are skipped.
func parseList(b []byte, entrySize int, parse func([]byte) storedEntry) listed {
	list := listed{aborts: map[ids.Offset]int32{}, newest: map[ids.Offset]listedNewest{}, entries: len(b) / entrySize}
	list.epochs = map[ids.Offset][]epochs.Entry{}
	list.arrivals = map[ids.Offset]listedArrival{}
	byBase := map[ids.Offset]listEntry{}
	var pending []epochs.Entry // of the next segment's entry
	for ; len(b) >= entrySize; b = b[entrySize:] {
		if crc32.ChecksumIEEE(b[:entrySize-4]) != binary.BigEndian.Uint32(b[entrySize-4:]) {
			continue
		}
		switch e := parse(b); e.kind {
		case epochEntry:
			pending = append(pending, epochs.Entry{Epoch: ids.LeaderEpoch(e.number), Start: e.offset})
		case newestEntry:
			list.newest[e.offset] = listedNewest{offset: e.end, size: e.number}
		case arrivalEntry:
			list.arrivals[e.offset] = listedArrival{ms: int64(e.end), size: e.number}
		case sealedEntry, holeEntry, activeEntry:
			delete(list.arrivals, e.offset)
			delete(list.newest, e.offset)
			isForeign := func(epoch epochs.Entry) bool { return epoch.Start < e.offset || epoch.Start >= e.end }
			list.epochs[e.offset] = slices.DeleteFunc(pending, isForeign) // the entry of their segment may be damaged
			pending = nil
			list.aborts[e.offset] = e.aborts
			if e.offset < e.end {
				byBase[e.offset] = listEntry{base: e.offset, next: e.end, size: e.number,
					isHole: e.kind == holeEntry, isFlushed: e.isFlushed, aborts: e.aborts}
			}
		}
	}
	list.sealed = slices.SortedFunc(maps.Values(byBase), func(a, b listEntry) int { return cmp.Compare(a.base, b.base) })
	return list
}
