package remote

import (
	"io"
	"time"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/segment"
)

// Files are the files of a sealed segment.
type Files struct {
	Log         io.ReaderAt // has Segment.Size bytes
	OffsetIndex []byte
	TimeIndex   []byte
	TxnIndex    []byte // nil if the segment has none
	Producers   []byte // the producer snapshot at the segment's end
	Epochs      []byte // the leader epoch checkpoint, up to the segment's end
	Damaged     bool   // the log is copied although it has invalid batches
	Verified    bool   // the caller has verified the batches, and needs no pace; a store may then get Log itself
}

// ReadOptions say which batches Read returns.
type ReadOptions struct {
	From        ids.Offset
	MaxBytes    int
	MinOneBatch bool       // return the first batch even if it is larger than MaxBytes
	Committed   bool       // also collect the aborted transactions
	LocalStart  ids.Offset // the first offset of the local log
	Wake        func()     // see Batches.Pending; may be nil
}

// Batches is the result of Read.
type Batches struct {
	// Bytes are whole, verified batches, from the one that has ReadOptions.From. They must not be changed.
	Bytes []byte
	// End is above all offsets in Bytes. If no remote record is left, Bytes is empty and End is LocalStart.
	End ids.Offset
	// Aborted are the aborted transactions that overlap the batches and ended in remote segments, in the order of
	// their markers. It is set only for a committed read.
	Aborted []segment.AbortedTxn
	// NeedsLocalAborts means that a transaction that overlaps the batches may have ended at or after LocalStart.
	NeedsLocalAborts bool
	// Pending means that nothing is ready. The downloads continue, and Wake is called once, from another goroutine,
	// when the Read is worth repeating.
	Pending bool
	// Release is nil, or must be called once, after the last use of Bytes.
	Release func()
}

// MissingError says that the store lacks an object of a segment. It wraps objects.ErrNotFound.
type MissingError struct {
	Segment ids.UUID
	cause   error
}

func (e *MissingError) Error() string { return e.cause.Error() }
func (e *MissingError) Unwrap() error { return e.cause }

// Stored describes the objects of one copy of a segment, as a listing of the store shows them.
type Stored struct {
	ID       ids.UUID
	Start    ids.Offset
	Keys     []string
	Bytes    int64     // of all objects
	Modified time.Time // of the newest object
	Complete bool      // no required object is missing
	Uploaded bool      // the records exist, and so does the object that an upload writes last
	LogBytes int64     // of the object with the records
}
