package api

import (
	"errors"
	"io"
	"slices"
	"time"

	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/broker/replica/authority"
	"github.com/gregorbroker/gregor/broker/wait"
	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/internal/fair"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/sharegroup"
	"github.com/gregorbroker/gregor/sharegroup/window"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/twmb/franz-go/pkg/kerr"
)

// sharePart is the result of a ShareFetch for one partition.
type sharePart struct {
	ids.TopicIDPartition
	report  bool      // the response contains the partition even if there are no records
	fetches bool      // the member requests records of the partition
	ack     *shareAck // the member's acknowledgements for the partition, nil if there are none

	err      error
	owner    *fair.Owner // nil for an operator
	replica  *replica.Partition
	share    *sharegroup.Partition
	options  replica.ReadOptions
	res      replica.ReadResult
	batches  []window.Batch // the batches in res.Slice
	ends     []int          // ends[i] is the end of batches[i] in res.Slice
	jobs     jobFinder
	letters  *letterFilter // nil unless the partition may have dead letters that the member may not read
	keys     *keyBuffers
	filtered []byte // batches that are sent instead of res.Slice; the memory belongs to keys

	tried    bool // the last attempt to acquire records included this partition
	acquired []window.Acquired
	// The fields `awaits` and `changes` are set while the request waits. `awaits` lists the events that
	// wake the request, for example an advance of the high watermark. `changes` is the value that
	// share.Changes returned before the last attempt to acquire records.
	awaits  wait.Position
	changes int64
}

// find looks up the partitions to fetch.
func (f *shareFetchCall) find() {
	f.order = make([]sharegroup.Slot, 0, len(f.parts))
	for i := range f.parts {
		p := &f.parts[i]
		if !p.fetches {
			continue
		}
		p.replica, p.err = f.h.replicas.GetByID(p.Topic, p.Partition)
		if !f.h.mayRead(&f.access, p.Topic, p.replica) {
			p.err = kerr.TopicAuthorizationFailed
		}
		if p.err != nil {
			continue
		}
		epoch := p.replica.Leader().Epoch
		if p.err = p.replica.May(authority.LockRecords, epoch); p.err != nil {
			continue
		}
		f.h.holds.Want(f.group, p.Topic)
		p.owner = f.c.Owner()
		if !f.access.isSuperUser() && f.h.replicas.Image().MayHaveLetters(p.Topic) {
			p.letters = newLetterFilter(f.access, f.h.replicas.Image(), replica.SlotsOf(p.replica), p.owner)
		}
		p.options = replica.ReadOptions{CurrentEpoch: epoch, LastFetchedEpoch: ids.NoEpoch, Remote: true}
		if f.settings.ReadCommitted {
			p.options.Isolation = replica.Committed
		}
		p.share = f.h.groups.Partition(deliverystate.Key{Group: f.group, TopicID: p.Topic, Partition: p.Partition}, epoch)
		if p.share == nil {
			p.err = sharegroup.ErrSessionNotFound // another request has closed the session in the meantime
			continue
		}
		p.share.Admit(f.member, p.report)
		f.order = append(f.order, sharegroup.Slot{Index: i, Partition: p.share})
	}
}

// acquire acquires records for the member. Their batches may have at most the given size in bytes. The parameter
// `first` is true if no other partition has records. The first batch may then be larger.
func (p *sharePart) acquire(f *shareFetchCall, r window.Request, bytes int, first bool) {
	p.begin(f, bytes, first)
	if p.err != nil {
		return
	}
	r.Now = f.h.groups.Clock()
	p.jobs.begin(f)
	var grows bool
	p.acquired, grows, p.err = p.share.Acquire(&r, p.read, p)
	if len(p.acquired) > 0 {
		if covered := p.trim(); f.settings.HasOptions() {
			p.filter(covered, maxFilteredBytes-f.filtered)
			f.filtered += len(p.filtered)
		}
		if p.filtered == nil {
			p.releaseKeys()
		}
		return
	}
	p.releaseKeys()
	p.release()
	p.await(f, grows)
}

// begin prepares an attempt to read.
func (p *sharePart) begin(f *shareFetchCall, bytes int, first bool) {
	if p.err = p.replica.May(authority.LockRecords, p.options.CurrentEpoch); p.err == nil {
		p.share = p.share.Current()
	}
	p.changes, p.res.Pending = p.share.Changes(), false
	p.options.MaxBytes, p.options.MinOneBatch = bytes, first
}

// readable returns how many bytes the member could acquire, up to a maximum.
func (p *sharePart) readable(f *shareFetchCall, most int) int {
	var from, to ids.Offset
	if p.begin(f, most, true); p.err == nil {
		from, to, p.err = p.share.Next(f.member, f.req.MaxRecords)
	}
	p.await(f, from < to)
	if p.err != nil || from == to {
		return 0
	}
	p.options.From = from
	res, err := p.replica.Read(p.options)
	defer res.Slice.Release()
	p.res = res
	p.res.Slice = partlog.Slice{}
	if res.Pending {
		p.await(f, true)
	} else if err != nil || res.More {
		return most // the request must not wait, because the next read returns the error or more records
	}
	return res.Slice.Len
}

// await chooses the events that wake the request. If the parameter `grows` is true, new records in the
// log wake the request. If it is false, new records would not help, and the member must wait for
// released records.
func (p *sharePart) await(f *shareFetchCall, grows bool) {
	p.awaits = wait.Released
	if !grows || f.settings.Order != window.Unordered { // the member's own records may block all others
		f.waitForAcks(p.share)
	}
	switch {
	case p.res.Pending:
		p.awaits |= wait.Loaded
	case !grows:
	case p.options.Isolation == replica.Committed:
		p.awaits |= wait.LastStable
	default:
		p.awaits |= wait.HighWatermark
	}
}

// waitForAcks shortens the wait of a member that waits for locked records, if the member has locked
// some of these records itself. Some clients, such as franz-go, request more records before they have
// processed the previous ones. They send their acknowledgements only with the next request, so they
// need a response first. If the member has held its locks for n ms, the request waits for n ms. The
// member therefore does not repeat the request often while it processes the records.
func (f *shareFetchCall) waitForAcks(p *sharegroup.Partition) {
	at, ok := p.LockedAt(f.member)
	if !ok {
		return
	}
	age := max(2, f.h.groups.Clock()-at)
	if next := time.Now().Add(time.Duration(age) * time.Millisecond); next.Before(f.deadline) {
		f.deadline = next
	}
}

// moved reports whether another attempt may have a different result.
func (p *sharePart) moved() bool {
	return p.share.Changes() != p.changes || p.replica.May(authority.LockRecords, p.options.CurrentEpoch) != nil ||
		p.awaits != wait.Released && p.replica.Moved(&p.options, &p.res)
}

// mayHaveMore reports whether another member may get records after the last attempt of this one.
func (p *sharePart) mayHaveMore() bool {
	return len(p.acquired) > 0 || p.err != nil || !p.tried || p.moved()
}

// count returns the number of acquired records.
func (p *sharePart) count() (n int32) {
	for _, a := range p.acquired {
		n += int32(a.Last - a.First + 1)
	}
	return n
}

// size returns the size of the batches in the response, in bytes.
func (p *sharePart) size() int { return p.res.Slice.Len + len(p.filtered) }

func (p *sharePart) release() {
	p.res.Slice.Release()
	p.res.Slice = partlog.Slice{}
}

// read returns the batches with offsets from `from` up to, but not including, `to`. If it finds a
// batch of an aborted transaction, it increases `to` by the number of offsets in this batch. A long
// aborted transaction is therefore skipped in few calls.
func (p *sharePart) read(from, to ids.Offset) (r sharegroup.LogPart, err error) {
	if from == to { // a read would download the oldest waiting job from tiered storage
		start, _, err := p.replica.ListOffset(replica.Earliest, replica.Uncommitted, p.options.CurrentEpoch)
		return sharegroup.LogPart{LogStart: start.Offset}, err
	}
	p.release()
	p.batches, p.ends, p.jobs.parts = p.batches[:0], p.ends[:0], p.jobs.parts[:0]
	o := p.options
	o.From, o.Enough = from, to
	p.res, err = p.replica.Read(o)
	r.LogStart, r.Schedule = p.res.LogStart, p.jobs.schedule
	if errors.Is(err, partlog.ErrOffsetOutOfRange) {
		return r, nil
	}
	if err != nil || p.res.Slice.Len == 0 {
		return r, err
	}
	s := newHeaderScanner(&p.res.Slice, p.share.ReaderCache)
	defer s.Close()
	aborted := partlog.NewAbortedBatches(p.res.Aborted)
	for next := from; next < to; {
		h, pos, err := s.Next()
		if err == io.EOF {
			break
		}
		if err != nil {
			return r, p.res.Slice.ReportError(err)
		}
		b := window.Batch{First: h.Base, Last: h.Last, Aborted: aborted.Contain(&h) || p.jobs.on && h.Control()}
		if b.Aborted {
			to += h.Next() - max(next, h.Base)
		}
		if p.jobs.on {
			if to, err = p.findJobs(b, &h, pos, from, to); err != nil {
				return r, p.res.Slice.ReportError(err)
			}
		}
		next = h.Next()
		p.batches, p.ends = append(p.batches, b), append(p.ends, int(pos-p.res.Slice.Off)+h.Size)
	}
	if err := p.endBeforeHiddenLetters(); err != nil {
		return r, err
	}
	if r.Batches = p.batches; p.jobs.on {
		r.Batches = p.jobs.parts
	}
	return r, nil
}

// endBeforeHiddenLetters shortens a read. It returns an error if the member may not read the first batch.
func (p *sharePart) endBeforeHiddenLetters() error {
	if p.letters == nil || len(p.ends) == 0 {
		return nil
	}
	visible, err := p.letters.check(p.res.Slice, p.ends[len(p.ends)-1])
	n := slices.Index(p.ends, visible) + 1
	if n == 0 {
		return err
	}
	p.batches, p.ends = p.batches[:n], p.ends[:n]
	p.jobs.parts = slices.DeleteFunc(p.jobs.parts, func(b window.Batch) bool { return b.First > p.batches[n-1].Last })
	return nil
}

// trim reduces the slice, p.batches and p.ends to the batches between the first and the last acquired record. It returns the number of their offsets.
func (p *sharePart) trim() ids.Offset {
	first, last := p.acquired[0].First, p.acquired[len(p.acquired)-1].Last
	start, i := 0, 0
	for ; p.batches[i].Last < first; i++ {
		start = p.ends[i]
	}
	p.batches, p.ends, i = slices.Delete(p.batches, 0, i), slices.Delete(p.ends, 0, i), 0
	for i+1 < len(p.batches) && p.batches[i+1].First <= last {
		i++
	}
	p.res.Slice.Off += int64(start)
	p.batches, p.ends = p.batches[:i+1], p.ends[:i+1]
	for j := range p.ends {
		p.ends[j] -= start
	}
	p.res.Slice.Len = p.ends[i]
	return p.batches[i].Last + 1 - p.batches[0].First
}
