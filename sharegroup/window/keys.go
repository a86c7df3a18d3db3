package window

import (
	"math"
	"math/bits"
	"slices"

	"github.com/gregorbroker/gregor/protocol/ids"
)

// Key is the key of the record at an offset. Keys with the same hash count as one key, which only adds order.
type Key struct {
	Offset ids.Offset
	Hash   uint64
}

// MaxKeys is the largest number of keys for one call of AddKeys. A compressed batch can have millions of records.
const MaxKeys = 1 << 15

// keyIndex has the keys of the unfinished records, for the order ByKey.
type keyIndex struct {
	keys []Key      // by offset; a record without an entry is not ordered
	end  ids.Offset // the keys before this offset were read
	// running has the keys of the records in [end, runningEnd) that a member or a transaction has. There are such records
	// only after a redrive that exceeds the window.
	running    []Key
	runningEnd ids.Offset
	// marks is a hash table with linear probing, which is filled again for each selection. A Go map takes several
	// times as long for that. A slot has the bits of a hash above markBits, and a mark.
	marks   []uint64
	taken   map[uint64]int32 // records of each key with the mark keyTaken
	members int              // that read from the partition
}

// Marks of a key during a selection. An empty slot has none.
const (
	keyFree uint64 = 1 + iota
	keyTaken
	keyBlocked
	markBits = 3
)

// slot returns the slot of a hash, or the empty slot at which it belongs.
func (x *keyIndex) slot(hash uint64) *uint64 {
	for i := hash >> 2; ; i++ {
		if s := &x.marks[i&uint64(len(x.marks)-1)]; *s == 0 || (*s^hash)&^markBits == 0 {
			return s
		}
	}
}

// MissingKeys returns the next range of offsets whose keys the caller must read and give to AddKeys. It is empty if the
// window has enough keys. A record is not acquired before its key was read.
func (w *Window) MissingKeys(s *Settings) (from, to ids.Offset) {
	from = max(w.index.end, w.Start())
	_, end := w.limits(s)
	if from < w.end { // after a load, a redrive, or a change of the setting
		for i := w.find(from); i < len(w.runs); i++ {
			if w.runs[i].state < archiving {
				from = max(from, w.runs[i].first)
				return from, max(from, min(end, w.endOf(i)))
			}
		}
		from, w.index.end = w.end, w.end
	}
	return from, max(from, min(end, w.end+ids.Offset(s.MaxRecords)))
}

// AddKeys adds the keys of the records from the start of the range of MissingKeys up to `end`, which may be before or
// after the end of that range. The keys are sorted by offset.
func (w *Window) AddKeys(keys []Key, end ids.Offset) {
	for _, k := range keys {
		if k.Offset >= w.end || k.Offset >= w.Start() && w.runs[w.find(k.Offset)].state < archiving {
			w.index.keys = append(w.index.keys, k)
		}
	}
	w.index.end = end
}

// MissingRunningKeys is like MissingKeys for the running records after the keys that the window has room for. No record
// is acquired before the caller has given these keys to AddRunningKeys.
func (w *Window) MissingRunningKeys() (from, to ids.Offset) {
	from = max(w.index.end, w.index.runningEnd)
	for i := max(0, w.find(from)); i < len(w.runs) && from < w.end; i++ {
		if w.runs[i].busy() {
			return max(from, w.runs[i].first), w.endOf(i)
		}
	}
	return from, from
}

// AddRunningKeys is like AddKeys, for a result of MissingRunningKeys.
func (w *Window) AddRunningKeys(keys []Key, end ids.Offset) {
	for _, k := range keys {
		if w.isBusyAt(k.Offset) {
			w.index.running = append(w.index.running, k)
		}
	}
	w.index.runningEnd = end
}

func (w *Window) isBusyAt(off ids.Offset) bool {
	return w.Start() <= off && off < w.end && w.runs[w.find(off)].busy()
}

// ForgetKeys discards the keys, so that they are read again when they are needed.
func (w *Window) ForgetKeys() { w.index = keyIndex{} }

// Spread sets the number of members among which the keys are divided.
func (w *Window) Spread(members int) { w.index.members = members }

// keysPerMember prepares a selection of `count` records, and returns how many different keys it may have. If a few keys
// make up the records, the first member would otherwise take all of them and leave no work for the others. With many
// keys there is no limit, because it would scatter each member's records over more batches.
func (w *Window) keysPerMember(count int32, s *Settings) int {
	if s.Order != ByKey {
		return math.MaxInt
	}
	members := max(1, w.index.members)
	if share := (w.markBusyKeys(members*int(count/2)) + members - 1) / members; share < int(count)/2 {
		return share
	}
	return math.MaxInt
}

// markBusyKeys marks the keys that a member or a transaction has as blocked. It removes the keys of finished records, and
// returns the number of different keys. It may stop counting at `enough`, so a free key need not have a slot.
func (w *Window) markBusyKeys(enough int) (different int) {
	x := &w.index
	x.running = slices.DeleteFunc(x.running, func(k Key) bool { return !w.isBusyAt(k.Offset) })
	if size := 1 << bits.Len(uint(2*(len(x.keys)+len(x.running)))); size > cap(x.marks) {
		x.marks = make([]uint64, size)
	} else {
		x.marks = x.marks[:size]
		clear(x.marks)
	}
	clear(x.taken)
	for _, k := range x.running {
		*x.slot(k.Hash) = k.Hash&^markBits | keyBlocked
	}
	kept, i, start := x.keys[:0], 0, w.Start()
	for n, k := range x.keys {
		if k.Offset >= w.end && different >= enough {
			kept = append(kept, x.keys[n:]...)
			break
		}
		mark := keyFree
		if k.Offset < start {
			continue
		}
		if k.Offset < w.end {
			for w.endOf(i) <= k.Offset {
				i++
			}
			if r := &w.runs[i]; r.state >= archiving {
				continue
			} else if r.busy() {
				mark = keyBlocked
			}
		}
		if kept = append(kept, k); mark == keyFree && different >= enough {
			continue
		}
		s := x.slot(k.Hash)
		if *s == 0 {
			different++
		}
		*s = max(*s, k.Hash&^markBits|mark)
	}
	x.keys = kept
	return different
}

// collect adds the available records in [from, to) to a selection, except those whose key is blocked. The keys before
// `from` belong to records that wait, and become blocked. It returns the keys that it has not looked at.
func (x *keyIndex) collect(q *selection, keys []Key, from, to ids.Offset, retry bool) []Key {
	for ; len(keys) > 0 && keys[0].Offset < to && q.wants(from); keys = keys[1:] {
		k := keys[0]
		s := x.slot(k.Hash)
		*s = max(*s, k.Hash&^markBits|keyFree)
		switch mark := *s & markBits; {
		case k.Offset < from:
			*s |= keyBlocked
		case mark == keyBlocked || mark == keyFree && q.keys == 0 || mark == keyTaken && retry:
			*s |= keyBlocked
			q.add(from, k.Offset)
			from = k.Offset + 1
		case q.perKey > 0:
			if mark == keyFree {
				q.keys--
			}
			if *s = *s&^markBits | keyTaken; retry || q.perKey == 1 || x.take(k.Hash) == q.perKey {
				*s |= keyBlocked
			}
		}
	}
	q.add(from, to)
	return keys
}

// take counts a selected record, and returns the number for its key.
func (x *keyIndex) take(hash uint64) int32 {
	if x.taken == nil {
		x.taken = map[uint64]int32{}
	}
	x.taken[hash]++
	return x.taken[hash]
}

// countBlocked moves the records that wait for another record from c.Available to c.Blocked. With ByKey it also counts
// the blocked records after the window whose keys were read.
func (w *Window) countBlocked(c *Count, s *Settings) {
	end := w.end
	if s.Order == ByKey {
		w.markBusyKeys(0)
		end = max(end, w.index.end)
	}
	c.Blocked, c.Available = c.Available+int64(end-w.end), 0
	for _, g := range w.ready(everything(w.Start(), end), s) {
		c.Blocked -= int64(g.Last + 1 - g.First)
		c.Available += int64(max(0, min(g.Last+1, w.end)-g.First))
	}
}
