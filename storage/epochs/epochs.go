// Package epochs is the leader-epoch history of a partition: at which offset each leader epoch began
// (KIP-101, KIP-279, KIP-320). A follower compares its history with the leader's history to find the
// offset at which their logs diverge.
//
// It uses no file, lock or clock. Encode and Parse convert the contents of leader-epoch-checkpoint:
//
//	0                  version
//	2                  number of entries
//	0 0                epoch, start offset
//	3 1500
//
// Invariant: epochs and start offsets both increase from entry to entry.
package epochs

import (
	"errors"
	"fmt"
	"sort"
	"strconv"
	"strings"

	"github.com/gregorbroker/gregor/protocol/ids"
)

// FileName is the name of the checkpoint in the partition's directory.
const FileName = "leader-epoch-checkpoint"

// ErrInvalid is returned for an invalid checkpoint.
var ErrInvalid = errors.New("invalid leader-epoch-checkpoint")

// Entry says at which offset a leader epoch begins.
type Entry struct {
	Epoch ids.LeaderEpoch
	Start ids.Offset
}

// History holds the entries in order. The zero value is an empty history.
type History struct{ entries []Entry }

// Entries returns the entries. The caller must not change them.
func (h *History) Entries() []Entry { return h.entries }

// Latest returns the newest entry. Without entries, it returns NoEpoch and false.
func (h *History) Latest() (Entry, bool) {
	if len(h.entries) == 0 {
		return Entry{ids.NoEpoch, ids.NoOffset}, false
	}
	return h.entries[len(h.entries)-1], true
}

// Assign adds an entry for a leader epoch and its start offset, and reports whether the history
// changed. It first removes the entries whose epoch or start offset is not smaller than that of the
// new entry. An epoch without records is thus replaced by the next epoch.
func (h *History) Assign(epoch ids.LeaderEpoch, start ids.Offset) bool {
	if epoch < 0 || start < 0 {
		return false
	}
	last, ok := h.Latest()
	if ok && last.Epoch == epoch && start >= last.Start {
		return false
	}
	n := len(h.entries)
	for n > 0 && (h.entries[n-1].Epoch >= epoch || h.entries[n-1].Start >= start) {
		n--
	}
	if n < len(h.entries) {
		h.entries = h.entries[:n:n] // readers hold copies of the history, whose entries must not be overwritten
	}
	h.entries = append(h.entries, Entry{epoch, start})
	return true
}

// EndOffset returns the answer to OffsetForLeaderEpoch: the largest known epoch that is not later than
// the requested epoch, and the end offset of this known epoch. If the requested epoch is later than
// all known epochs, EndOffset returns NoEpoch and NoOffset.
func (h *History) EndOffset(epoch ids.LeaderEpoch, logEnd ids.Offset) ids.OffsetAndEpoch {
	undefined := ids.OffsetAndEpoch{Offset: ids.NoOffset, Epoch: ids.NoEpoch}
	last, ok := h.Latest()
	if !ok || epoch == ids.NoEpoch || epoch > last.Epoch {
		return undefined
	}
	if epoch == last.Epoch {
		return ids.OffsetAndEpoch{Offset: logEnd, Epoch: epoch}
	}
	i := sort.Search(len(h.entries), func(i int) bool { return h.entries[i].Epoch > epoch })
	if i == 0 {
		// The requested epoch is older than the log. It ended at the offset where the first entry begins.
		return ids.OffsetAndEpoch{Offset: h.entries[0].Start, Epoch: epoch}
	}
	return ids.OffsetAndEpoch{Offset: h.entries[i].Start, Epoch: h.entries[i-1].Epoch}
}

// ForOffset returns the leader epoch of the record at an offset.
func (h *History) ForOffset(off ids.Offset) (ids.LeaderEpoch, bool) {
	i := sort.Search(len(h.entries), func(i int) bool { return h.entries[i].Start > off })
	if i == 0 {
		return ids.NoEpoch, false
	}
	return h.entries[i-1].Epoch, true
}

// TruncateEnd removes the epochs that begin at or after the new end offset of the log. It reports
// whether it has removed any.
func (h *History) TruncateEnd(end ids.Offset) bool {
	n := len(h.entries)
	for n > 0 && h.entries[n-1].Start >= end {
		n--
	}
	changed := n < len(h.entries)
	h.entries = h.entries[:n:n]
	return changed
}

// TruncateStart removes the epochs that end before the new start offset of the log. The first
// remaining epoch then begins at the new start offset. TruncateStart reports whether the history
// changed.
func (h *History) TruncateStart(start ids.Offset) bool {
	n := 0
	for n < len(h.entries) && h.entries[n].Start <= start {
		n++
	}
	if n == 0 || n == 1 && h.entries[0].Start == start {
		return false
	}
	h.entries = append([]Entry{{h.entries[n-1].Epoch, start}}, h.entries[n:]...)
	return true
}

// Encode returns the contents of the checkpoint file.
func (h *History) Encode() []byte {
	b := fmt.Appendf(nil, "0\n%d\n", len(h.entries))
	for _, e := range h.entries {
		b = fmt.Appendf(b, "%d %d\n", e.Epoch, e.Start)
	}
	return b
}

// Parse parses a checkpoint file. Like Kafka it drops entries that break the invariant.
func Parse(b []byte) (*History, error) {
	lines := strings.Split(strings.TrimSuffix(string(b), "\n"), "\n")
	if len(lines) < 2 || lines[0] != "0" {
		return nil, fmt.Errorf("%w: no version 0 and count in the first two lines", ErrInvalid)
	}
	n, err := strconv.Atoi(lines[1])
	if err != nil || n != len(lines)-2 {
		return nil, fmt.Errorf("%w: %q entries announced, %d lines follow", ErrInvalid, lines[1], len(lines)-2)
	}
	h := &History{}
	for i, line := range lines[2:] {
		epoch, start, ok := strings.Cut(line, " ")
		e, err1 := strconv.ParseInt(epoch, 10, 32)
		s, err2 := strconv.ParseInt(start, 10, 64)
		if !ok || err1 != nil || err2 != nil || e < 0 || s < 0 {
			return nil, fmt.Errorf("%w: line %d: %q", ErrInvalid, i+3, line)
		}
		h.Assign(ids.LeaderEpoch(e), ids.Offset(s))
	}
	return h, nil
}
