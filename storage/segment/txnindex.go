package segment

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/deletion"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// ErrTxnIndex is returned when the transaction index is missing or damaged. The owner
// must rebuild it from the log and call SetTxns.
var ErrTxnIndex = errors.New("the transaction index is missing or damaged")

// ErrNoTxnIndex is returned with ErrTxnIndex if a segment with markers has no transaction index. That is correct if all
// its transactions were committed.
var ErrNoTxnIndex = errors.New("there is no such file")

const txnEntry = 34

// AbortedTxn is an entry of the transaction index. The transaction's records are in
// [First, Last], where Last is the offset of its abort marker. LastStable is the last
// stable offset right after the marker.
type AbortedTxn struct {
	ProducerID              int64
	First, Last, LastStable ids.Offset
}

// Matches reports whether a stored entry is valid for the transaction that the batches describe.
//
// Apache Kafka's followers append many batches at once, and compute LastStable only afterwards. If no transaction was
// open at the marker, they store the first offset of another producer's next transaction. A truncation may have
// removed that transaction since, so every higher value is valid.
func (a AbortedTxn) Matches(inBatches AbortedTxn) bool {
	if wasNoneOpen := inBatches.LastStable > inBatches.Last; wasNoneOpen {
		a.LastStable = min(a.LastStable, inBatches.LastStable)
	}
	return a == inBatches
}

// AppendAbortedTxn encodes an entry and appends it to dst.
func AppendAbortedTxn(dst []byte, a AbortedTxn) []byte {
	dst = binary.BigEndian.AppendUint16(dst, 0)
	dst = binary.BigEndian.AppendUint64(dst, uint64(a.ProducerID))
	dst = binary.BigEndian.AppendUint64(dst, uint64(a.First))
	dst = binary.BigEndian.AppendUint64(dst, uint64(a.Last))
	return binary.BigEndian.AppendUint64(dst, uint64(a.LastStable))
}

// ParseAbortedTxns decodes b. At the first invalid entry it stops and returns the
// entries before it together with a CorruptError.
func ParseAbortedTxns(name string, b []byte) ([]AbortedTxn, error) {
	out := make([]AbortedTxn, 0, len(b)/txnEntry)
	for pos := 0; pos < len(b); pos += txnEntry {
		e := b[pos:]
		if len(e) < txnEntry {
			return out, &CorruptError{name, int64(pos), "incomplete entry"}
		}
		a := AbortedTxn{
			ProducerID: int64(binary.BigEndian.Uint64(e[2:])),
			First:      ids.Offset(binary.BigEndian.Uint64(e[10:])),
			Last:       ids.Offset(binary.BigEndian.Uint64(e[18:])),
			LastStable: ids.Offset(binary.BigEndian.Uint64(e[26:])),
		}
		if v := binary.BigEndian.Uint16(e); v != 0 || a.First > a.Last || a.First < 0 || len(out) > 0 && a.Last <= out[len(out)-1].Last {
			return out, &CorruptError{name, int64(pos), fmt.Sprintf("invalid entry: version %d %+v", v, a)}
		}
		if a == (AbortedTxn{}) { // a power cut has kept the file's size, but not its content
			return out, &CorruptError{name, int64(pos), "an entry of zeros"}
		}
		out = append(out, a)
	}
	return out, nil
}

// Txns returns the aborted transactions whose markers are in this segment, or
// ErrTxnIndex.
func (s *Segment) Txns() ([]AbortedTxn, error) {
	if s.noAborts {
		return nil, nil
	}
	h := s.ensureLoaded()
	if h.hasTxn {
		return h.txns, nil
	}
	b, err := vfs.ReadFile(s.dir.FS, s.name(TxnSuffix), maxIndexFile)
	missing := errors.Is(err, fs.ErrNotExist)
	if err != nil && !missing {
		return nil, err
	}
	txns, err := ParseAbortedTxns(s.name(TxnSuffix), b)
	switch {
	case err != nil:
		return nil, fmt.Errorf("%w: %w", ErrTxnIndex, err)
	case len(b) == 0 && (s.Aborts > 0 || missing && s.hasMarkers): // a full disk leaves an empty file
		return nil, fmt.Errorf("%w: %s: %w", ErrTxnIndex, s.name(TxnSuffix), ErrNoTxnIndex)
	case len(txns) < int(s.Aborts):
		return nil, fmt.Errorf("%w: %s has %d of %d entries", ErrTxnIndex, s.name(TxnSuffix), len(txns), s.Aborts)
	}
	h.txns, h.hasTxn, h.txnSaved, s.noAborts = txns, true, len(txns), len(txns) == 0
	s.Aborts = int32(len(txns))
	return txns, nil
}

// ExpectMarkers records that the transaction index was lost if its file is missing.
func (s *Segment) ExpectMarkers() { s.hasMarkers = true }

// ExpectAborts records that the segment has a transaction index.
func (s *Segment) ExpectAborts() { s.Aborts = max(s.Aborts, 1) }

// SetNoAborts records that the segment needs no transaction index.
func (s *Segment) SetNoAborts() {
	s.noAborts, s.hasMarkers, s.Aborts, s.TxnIndex = true, false, 0, TxnIndexComplete
}

// SetTxns replaces the transaction index, durably.
func (s *Segment) SetTxns(txns []AbortedTxn) error {
	h := s.ensureLoaded()
	f, err := s.dir.FS.OpenFile(s.name(TxnSuffix), os.O_RDWR|os.O_CREATE)
	if err != nil {
		return err
	}
	defer f.Close()
	s.Aborts = max(s.Aborts, int32(len(txns))) // also if the write fails
	var b []byte
	for _, a := range txns {
		b = AppendAbortedTxn(b, a)
	}
	if _, err := f.WriteAt(b, 0); err != nil {
		return err
	}
	if err := deletion.Truncate(f, int64(len(b)), deletion.NoRecords); err != nil {
		return err
	}
	h.txns, h.hasTxn, h.txnSaved, s.hasMarkers = txns, true, len(txns), false
	s.TxnIndex, s.noAborts, s.Aborts = TxnIndexComplete, false, int32(len(txns))
	return f.Sync()
}

// AddTxn adds an entry to the transaction index. The next Save writes it. An entry that already exists
// is ignored, because recovery replays markers.
func (s *Segment) AddTxn(a AbortedTxn) error {
	txns, err := s.Txns()
	if err != nil {
		return err
	}
	if n := len(txns); n > 0 && txns[n-1].Last >= a.Last {
		return nil
	}
	h := s.ensureLoaded()
	s.noAborts, s.Aborts, h.hasTxn = false, int32(len(txns)+1), true
	h.txns = append(txns, a) // cutTxns limits the capacity, so no entry that a caller holds is overwritten
	return nil
}

// SaveTxns writes the entries that are not in the file yet.
func (s *Segment) SaveTxns() error {
	h := s.loaded
	if h == nil || h.txnSaved == len(h.txns) {
		return nil
	}
	f, err := s.dir.FS.OpenFile(s.name(TxnSuffix), os.O_RDWR|os.O_CREATE)
	if err != nil {
		return err
	}
	defer f.Close()
	if size, err := f.Size(); err != nil {
		return err
	} else if size < int64(h.txnSaved*txnEntry) { // somebody has removed the file
		h.txnSaved = 0
	}
	var b []byte
	for _, a := range h.txns[h.txnSaved:] {
		b = AppendAbortedTxn(b, a)
	}
	if _, err := f.WriteAt(b, int64(h.txnSaved*txnEntry)); err != nil {
		return err
	}
	h.txnSaved = len(h.txns)
	return nil
}

// SyncTxns makes the transaction index file durable if it exists. It may run without the
// log's lock.
func (s *Segment) SyncTxns() error { return vfs.SyncFile(s.dir.FS, s.name(TxnSuffix)) }

// cutTxns removes the entries whose marker is at or after the given offset. It also removes an
// incomplete entry at the end.
func (s *Segment) cutTxns(next ids.Offset) error {
	h := s.ensureLoaded()
	name := s.name(TxnSuffix)
	txns, saved, inFile := h.txns, h.txnSaved, int64(h.txnSaved*txnEntry)
	if !h.hasTxn {
		b, err := readIndexFile(s.dir.FS, name)
		if err != nil {
			return err
		}
		txns, err = ParseAbortedTxns(name, b)
		if err != nil && len(txns) < len(b)/txnEntry || b == nil && s.hasMarkers || len(txns) < int(s.Aborts) {
			return nil // the file is damaged or missing: Txns returns the error
		}
		saved, inFile = len(txns), int64(len(b))
	}
	for len(txns) > 0 && txns[len(txns)-1].Last >= next {
		txns = txns[:len(txns)-1]
	}
	h.txns, h.hasTxn, h.txnSaved = txns[:len(txns):len(txns)], true, min(saved, len(txns))
	s.Aborts = int32(len(txns))
	end := int64(h.txnSaved * txnEntry)
	if end == inFile {
		return nil
	}
	var f vfs.File
	err := vfs.AwaitRelease(func() (err error) { // the log file is cut already
		f, err = s.dir.FS.OpenFile(name, os.O_RDWR)
		return err
	})
	if err != nil {
		return err
	}
	defer f.Close()
	if err := deletion.Truncate(f, end, deletion.NoRecords); err != nil {
		return err
	}
	return f.Sync()
}
