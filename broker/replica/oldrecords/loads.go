package oldrecords

import (
	"errors"
	"sync/atomic"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// Host is the partition whose records are loaded.
type Host interface {
	// Now returns a monotonic time in ms.
	Now() int64
	// Enqueue runs a load in the background, when the partition's disk has room for it.
	Enqueue(load func())
	// Loaded wakes the reads that are pending.
	Loaded()
}

// Loads reads and loads the records of one partition. The zero value is ready for use, and it is safe for concurrent use.
type Loads struct {
	table atomic.Pointer[table] // nil until a read has met cold records
	// expected is the offset at which the latest reader may need a load if it continues.
	expected atomic.Int64
}

// State describes the records of a read.
type State struct {
	// Cold says that the records were left out. WasCold says that the returned ones needed a load.
	Cold, WasCold bool
	// HasMoreLoaded says that the reader's next read will also get records of that load.
	HasMoreLoaded bool
	// NextCold is the offset at which the reader will probably meet cold records within two reads, or 0.
	NextCold ids.Offset
}

// Result is the result of Loads.Read.
type Result struct {
	Slice partlog.Slice
	State
	// Pending says that the records are Cold, and that their load has begun.
	Pending bool
}

// Read is like Query.Read, but leaves out cold records.
func (l *Loads) Read(q partlog.Query, host Host) (Result, error) {
	t := l.table.Load()
	res, err := l.read(t, q, host)
	if t != nil && res.Slice.Len > 0 {
		l.expected.Store(int64(max(res.Slice.End, res.NextCold)))
	}
	return res, err
}

func (l *Loads) read(t *table, q partlog.Query, host Host) (res Result, err error) {
	earlier, cold := t.find(q.From, host)
	limit := q.Limit
	if earlier.end > q.From {
		q.Limit = min(limit, earlier.end)
	}
	if !cold {
		res.Slice, err = q.TryRead()
		cold = errors.Is(err, vfs.ErrNotCached)
	}
	if cold && !earlier.isFutileAt(q.From) {
		return l.leaveOut(q.From, earlier), nil
	}
	if cold {
		res.Slice, err = q.Read()
	}
	if !earlier.ended || err != nil {
		return res, err
	}
	if res.Slice.Len == 0 {
		if q.MinOneBatch && q.Limit < limit { // after a truncation, the load may end within a batch
			t.forget()
			res.Slice.Release()
			q.Limit = limit
			return l.read(t, q, host)
		}
		return res, nil
	}
	t.served(earlier.from, q.From, res.Slice.End)
	// Offsets stand for bytes here. A wrong estimate only makes a load begin early or late.
	read, left := res.Slice.End-q.From, earlier.end-res.Slice.End
	res.WasCold = earlier.wereCold
	res.HasMoreLoaded = earlier.wereCold && 4*left >= read
	if earlier.wereCold && left < 2*read && q.From < earlier.end && earlier.end < limit {
		res.NextCold = earlier.end
	}
	return res, nil
}

func (l *Loads) leaveOut(from ids.Offset, earlier load) Result {
	l.table.CompareAndSwap(nil, &table{skipped: ids.NoOffset})
	isLoading := earlier.attempts > 0 && !earlier.ended
	if !isLoading {
		l.table.Load().skip(from)
	}
	return Result{State: State{Cold: true}, Pending: isLoading}
}

// Start loads the records of a query for a reader whose last Read was Cold, or had a NextCold. If withAborts is set, it also
// loads their aborted transactions. Errors are left to the read that follows.
func (l *Loads) Start(q partlog.Query, withAborts bool, host Host) {
	t := l.table.Load()
	if !t.begin(q.From) {
		return
	}
	if q.From > 0 && int64(q.From) == l.expected.Load() {
		q.MaxBytes = max(q.MaxBytes, minLoadBytes)
	}
	q.MaxBytes, q.MinOneBatch = min(q.MaxBytes, maxLoadBytes), true
	wholeBlocks, expected := loadsBlocks(q.MaxBytes, q.Log.OldPages()), int64(q.MaxBytes)
	if wholeBlocks {
		expected = vfs.BlockEnd(expected)
	}
	q.Reservation = q.Log.OldPages().Reserve(expected)
	host.Enqueue(func() {
		o := run(q, wholeBlocks, withAborts)
		o.endedAt = host.Now()
		t.end(q.From, o)
		host.Loaded()
	})
}

func run(q partlog.Query, wholeBlocks, withAborts bool) outcome {
	s, wereCold, err := q.Load(wholeBlocks)
	s.Release()
	o := outcome{ended: true, wereCold: wereCold, pages: q.Reservation}
	if err == nil && s.Len > 0 {
		o.end, q.Limit, q.MaxBytes = s.End, s.End, s.Len
	}
	if !isCached(q) {
		// Pages that were cached when the load began may have been evicted while it waited for the disk.
		s, _, _ = q.Load(false)
		s.Release()
		o.stayCold = !isCached(q)
	}
	o.pages.Loaded()
	if o.end == 0 {
		o.pages.Release()
	}
	if withAborts && o.end > 0 {
		_, _ = q.Log.AbortedTxns(nil, q.From, o.end)
	}
	return o
}

func isCached(q partlog.Query) bool {
	s, err := q.TryRead()
	s.Release()
	return err == nil
}
