package replica

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"sync/atomic"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/remote"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// remoteReads answers the reads and searches of one partition that may need remote storage.
type remoteReads struct {
	p      *Partition
	copied atomic.Pointer[ids.Offset] // see SetCopied; nil until its first call
}

// read completes a read of an offset before the local start. It does not wait for the store: if the
// records are not in memory, the result is pending, and the partition's waiters are woken later.
func (r *remoteReads) read(log *partlog.Log, o *ReadOptions, res *ReadResult) error {
	local := log.LocalStartOffset()
	res.More = true
	// A follower may lack the marker of a transaction whose records it has already deleted.
	if o.MaxBytes <= 0 && !o.MinOneBatch || res.Limit < local {
		return nil
	}
	res.loaded = r.p.cold.loaded.Load()
	b, err := r.p.m.remote.Read(r.p, remote.ReadOptions{
		From: o.From, MaxBytes: o.MaxBytes, MinOneBatch: o.MinOneBatch, Committed: o.Isolation == Committed, LocalStart: local, Wake: r.p.cold.Loaded,
	})
	if err != nil {
		return err
	}
	if len(b.Bytes) == 0 {
		if b.Release != nil {
			b.Release()
		}
		if res.Pending = b.Pending; !b.Pending && b.End >= local { // the remaining offsets before the local start have no records
			next := *o
			next.From, next.LastFetchedEpoch = local, ids.NoEpoch
			*res, err = r.p.Read(next)
		}
		return err
	}
	res.Slice = partlog.SliceOf(downloadedBytes{bytes.NewReader(b.Bytes), b.Bytes}, len(b.Bytes), o.From, b.End, b.Release)
	res.More = b.End < res.Limit
	if o.Isolation != Committed {
		return nil
	}
	if err := r.addAborted(log, o.From, local, &b, res); err != nil {
		res.release()
		return err
	}
	return nil
}

// addAborted lists the aborted transactions of remote records. Their markers may be in both tiers.
func (r *remoteReads) addAborted(log *partlog.Log, from, localStart ids.Offset, b *remote.Batches, res *ReadResult) error {
	for _, a := range b.Aborted {
		res.Aborted = append(res.Aborted, partlog.AbortedTxn{ProducerID: a.ProducerID, FirstOffset: a.First})
	}
	if !b.NeedsLocalAborts {
		return nil
	}
	if log.LacksRemoteTransactions() {
		return ErrRemoteNotReady
	}
	local, err := log.AbortedTxns(nil, from, b.End)
	if err != nil {
		return r.p.handleLogError(err)
	}
	// A marker may have left the local log since the remote search, and the local search may have found a snapshot unreadable.
	if log.LocalStartOffset() != localStart || log.LacksRemoteTransactions() {
		return ErrRemoteNotReady
	}
	known := res.Aborted
	for _, a := range local {
		if !slices.Contains(known, a) {
			res.Aborted = append(res.Aborted, a)
		}
	}
	return nil
}

// downloadedBytes is the file of a slice that is in memory.
type downloadedBytes struct {
	*bytes.Reader
	all []byte
}

// Bytes lets a connection send the slice without a copy.
func (d downloadedBytes) Bytes() []byte { return d.all }

// Name implements partlog.SliceFile.
func (downloadedBytes) Name() string { return "remote storage" }

// Fd implements partlog.SliceFile.
func (downloadedBytes) Fd() uintptr { return vfs.NoFd }

// SearchesRemote reports whether ListOffset may wait for remote storage to answer this timestamp.
func (p *Partition) SearchesRemote(ts int64) bool {
	return (ts >= 0 || ts == MaxTimestamp) && p.Tiered()
}

// searchTiers finds the first record at or after a timestamp, or the one with the largest timestamp.
func (r *remoteReads) searchTiers(ctx context.Context, log *partlog.Log, ts int64) (best partlog.TimestampOffset, found bool, err error) {
	// Local retention may delete segments during the search. Their offsets are then searched in remote storage.
	for from := log.StartOffset(); ; {
		local := log.LocalStartOffset()
		if from < local && r.p.m.remote != nil {
			at, ok, err := r.search(ctx, ts, from, local)
			if err != nil || ok && ts != MaxTimestamp {
				return at, ok, err
			}
			if ok && (!found || at.Timestamp > best.Timestamp) {
				best, found = at, true
			}
		}
		at, ok, err := searchLocal(log, ts)
		switch {
		case err != nil:
			return at, false, r.p.handleLogError(err)
		case log.LocalStartOffset() > local && r.p.Tiered():
			from = max(local, log.StartOffset())
		case ok && (!found || at.Timestamp > best.Timestamp):
			return at, true, nil
		default:
			return best, found, nil
		}
	}
}

func (r *remoteReads) search(ctx context.Context, ts int64, from, to ids.Offset) (at partlog.TimestampOffset, ok bool, err error) {
	p := r.p
	if ts == MaxTimestamp {
		at, ok, err = p.m.remote.MaxTimestampOffset(ctx, p, from, to)
	} else {
		at, ok, err = p.m.remote.OffsetForTimestamp(ctx, p, ts, from, to)
	}
	if err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		err = ErrRemoteTimeout
	}
	return at, ok, err
}

func searchLocal(log *partlog.Log, ts int64) (partlog.TimestampOffset, bool, error) {
	if ts == MaxTimestamp {
		return log.MaxTimestampOffset()
	}
	return log.OffsetForTimestamp(ts)
}

// tierOffset answers the timestamps LatestTiered and EarliestPending. The bool is false if there is no such offset.
func (r *remoteReads) tierOffset(log *partlog.Log, ts int64) (ids.Offset, bool, error) {
	if !r.p.Tiered() {
		return 0, false, nil
	}
	copied := r.copied.Load()
	if copied == nil {
		return 0, false, ErrRemoteNotReady
	}
	if ts == EarliestPending {
		return max(*copied, log.StartOffset()), true, nil
	}
	return *copied - 1, *copied > log.StartOffset(), nil
}
