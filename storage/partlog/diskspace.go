package partlog

import (
	"errors"
	"fmt"
	"io/fs"
	"sync/atomic"
	"syscall"

	"github.com/gregorbroker/gregor/storage/vfs"
)

// DiskSpace limits how many bytes the logs on one disk may append. A refused append leaves its log
// unchanged and can be tried again.
//
// The free space is read periodically (logdir.Set.Tick). Between two of these readings, the size of
// each append is subtracted from the free space that was read last. So a fast producer is refused
// before the disk is full.
type DiskSpace struct {
	level atomic.Int32
	// The fields `clients` and `internal` hold how many bytes may still be appended until the free space
	// is read again: `clients` is the limit for clients, and `internal` is the limit for all other
	// writers. Both limits are valid only if the field `known` is set.
	known             atomic.Bool
	clients, internal atomic.Int64
	// NearlyFull shortens the waits before deleted records free their space.
	NearlyFull atomic.Bool
	// Reclaim is called under a log's locks before an append of this size is refused. It may delete files and set new limits. May be nil.
	Reclaim func(bytes int)
}

// SpaceLevel says who may append.
type SpaceLevel int32

const (
	SpaceForAll      SpaceLevel = iota
	SpaceForInternal            // only coordinators may append, so that consumers can commit and transactions can end
	SpaceForNone                // nobody may append; reads, truncations and deletions still work
)

// SetLevel changes the level and returns the previous one.
func (r *DiskSpace) SetLevel(l SpaceLevel) SpaceLevel { return SpaceLevel(r.level.Swap(int32(l))) }

// SetBytesLeft sets how many bytes may be appended until the free space is read again. The first
// parameter is the limit for clients, and the second is the limit for all other writers.
func (r *DiskSpace) SetBytesLeft(clients, few int64) {
	r.clients.Store(clients)
	r.internal.Store(few)
	r.known.Store(true)
}

// Level returns who may append.
func (r *DiskSpace) Level() SpaceLevel { return SpaceLevel(r.level.Load()) }

// refuses reports whether an append of the given size is refused. If the append is allowed, the
// function also subtracts this size from the bytes that may still be appended.
func (r *DiskSpace) refuses(o Origin, bytes int) bool {
	if r == nil {
		return false
	}
	limit, left := SpaceForNone, &r.internal
	if o == Client {
		limit, left = SpaceForInternal, &r.clients
	}
	full := func() bool { return r.Level() >= limit || r.known.Load() && left.Load() < int64(bytes) }
	if full() && r.Reclaim != nil {
		r.Reclaim(bytes)
	}
	if full() {
		return true
	}
	r.clients.Add(-int64(bytes))
	r.internal.Add(-int64(bytes))
	return false
}

// ErrFileUnavailable wraps the errors of vfs.Unavailable. Callers repeat the operation later.
var ErrFileUnavailable = errors.New("a file is temporarily unavailable")

// asShortage returns ErrDiskFull or ErrFileUnavailable if err means a full disk, an exceeded quota or an
// unavailable file. For all other errors it returns nil. It also returns nil for a failed
// sync, even if the disk is full: written data may be lost, so the log must stop.
func (r *DiskSpace) asShortage(err error) error {
	var p *fs.PathError
	if errors.As(err, &p) && (p.Op == "sync" || p.Op == "fsync" || p.Op == "fdatasync") {
		return nil
	}
	switch {
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT):
		if r != nil {
			r.SetLevel(SpaceForNone)
		}
		return fmt.Errorf("%w: %w", ErrDiskFull, err)
	case vfs.Unavailable(err):
		return fmt.Errorf("%w: %w", ErrFileUnavailable, err)
	}
	return nil
}

// IsShortage reports whether an operation has lacked disk space or a file descriptor, and has lost no data.
func IsShortage(err error) bool {
	return !errors.Is(err, ErrFailed) && (*DiskSpace)(nil).asShortage(err) != nil
}

// failUnlessTemporary returns the error of an operation that left the log unchanged. It also stops the
// log (see fail), except in two cases: a lack of disk space or file descriptors, and a damaged batch,
// which another replica can replace. Callers hold mu.
func (l *Log) failUnlessTemporary(op string, err error) error {
	if s := l.space.asShortage(err); s != nil {
		return l.errf(op, s)
	}
	if errors.Is(err, ErrMissing) {
		return l.errf(op, err)
	}
	if l.defects.report(err) {
		return l.errf(op, fmt.Errorf("%w: %w", ErrCorrupt, err))
	}
	return l.fail(op, err)
}
