package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/gregorbroker/gregor/internal/parallel"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
)

const (
	// The packs of a window are loaded together, and their partitions are then handled at the same time.
	windowBytes, windowPacks = 4 * PackBytes, 64
	// readMemory limits the windows of all topics. It lets one load while another is handled.
	readMemory = 2*windowBytes + PackBytes
	// maxRecordsBytes limits the records of a batch without compression.
	maxRecordsBytes = 1 << 30
)

// Visitor gets the batches of a topic. It is called for several partitions at a time, and for each in the order of its offsets.
// An error ends the reading.
type Visitor struct {
	// Batch gets a verified batch, which it may change but not keep. The first one may begin before the partition's start.
	Batch func(partition int32, v batch.View) error
	// Damage gets the offsets in [from, to) that cannot be read.
	Damage func(partition int32, from, to int64, cause error) error
}

// loaded is a pack or an unreadable list in a window.
type loaded struct {
	Ref
	chunks []Chunk
	data   []byte // nil if no chunk is needed
	err    error
}

// reading is one call of Read.
type reading struct {
	Visitor
	store *Store
	topic *Topic
	next  []int64 // of each partition
	// unreadable is the last error of an object whose chunks are not known.
	unreadable error
}

var packBuffers = sync.Pool{New: func() any { return new([PackBytes]byte) }}

// Read reads the offsets from Start to End of each partition. A batch that ends after End is cut there. Empty batches
// replace those of Partition.LeftOut.
func (s *Store) Read(ctx context.Context, t *Topic, v Visitor) error {
	r := &reading{Visitor: v, store: s, topic: t}
	for _, p := range t.Partitions {
		r.next = append(r.next, p.Start)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	windows := make(chan []loaded)
	go r.loadWindows(ctx, windows)
	var err error
	for window := range windows {
		if err == nil {
			err = r.handle(window)
		}
		if err != nil {
			cancel()
		}
		r.release(window)
	}
	err = cmp.Or(err, ctx.Err())
	for i := 0; i < len(t.Partitions) && err == nil; i++ {
		err = r.reach(int32(i), t.Partitions[i].End)
	}
	return err
}

func (r *reading) loadWindows(ctx context.Context, windows chan<- []loaded) {
	defer close(windows)
	var window []loaded
	send := func() bool {
		if r.store.memory.Acquire(ctx, memoryOf(window)) != nil {
			return false
		}
		parallel.For(parallelCalls, len(window), func(i int) { r.load(ctx, &window[i]) })
		windows <- window
		window = nil
		return true
	}
	hasRecords := r.topic.Span() > 0
	for ref, err := range r.store.packs(ctx, r.topic, func(Ref) bool { return hasRecords }) {
		isFull := len(window) == windowPacks || memoryOf(window) > windowBytes-PackBytes
		if isFull && !send() {
			return
		}
		window = append(window, loaded{Ref: ref, err: err})
	}
	send()
}

func memoryOf(window []loaded) (n int64) {
	for _, l := range window {
		if l.Level == 0 {
			n += l.Bytes
		}
	}
	return min(n, readMemory)
}

func (r *reading) load(ctx context.Context, l *loaded) {
	if l.err == nil {
		l.chunks, l.err = r.store.chunks(ctx, r.topic, l.Ref)
	}
	if l.err != nil || !slices.ContainsFunc(l.chunks, r.topic.needs) {
		return
	}
	if l.Bytes > PackBytes/2 && l.Bytes <= PackBytes {
		l.data = packBuffers.Get().(*[PackBytes]byte)[:l.Bytes]
	} else {
		l.data = make([]byte, l.Bytes)
	}
	l.err = r.store.objects.Get(ctx, r.store.prefix+r.topic.key(l.Ref), 0, l.data)
}

func (r *reading) release(window []loaded) {
	for _, l := range window {
		if cap(l.data) == PackBytes {
			packBuffers.Put((*[PackBytes]byte)(l.data[:PackBytes]))
		}
	}
	r.store.memory.Release(memoryOf(window))
}

func (r *reading) handle(window []loaded) error {
	type piece struct {
		Chunk
		key  string
		data []byte
	}
	pieces := map[int32][]piece{}
	for _, l := range window {
		if l.err != nil && !IsDamage(l.err) {
			return l.err
		}
		if l.err != nil {
			r.unreadable = l.err
			continue
		}
		key, at := r.store.prefix+r.topic.key(l.Ref), int64(0)
		for _, c := range l.chunks {
			if r.topic.needs(c) {
				pieces[c.Partition] = append(pieces[c.Partition], piece{c, key, l.data[at : at+c.Bytes]})
			}
			at += c.Bytes
		}
	}
	partitions := slices.Sorted(maps.Keys(pieces))
	errs := make([]error, len(partitions))
	parallel.For(parallelCalls, len(partitions), func(i int) {
		for _, p := range pieces[partitions[i]] {
			if errs[i] == nil {
				errs[i] = r.handleChunk(p.Chunk, p.key, p.data)
			}
		}
	})
	return cmp.Or(errs...)
}

// reach reports the offsets of a partition that no chunk has had.
func (r *reading) reach(partition int32, offset int64) error {
	return r.lose(partition, offset, cmp.Or(r.unreadable, fmt.Errorf("the run names no object for them: %w", ErrDamaged)))
}

func (r *reading) lose(partition int32, to int64, cause error) error {
	from := r.next[partition]
	if from >= to {
		return nil
	}
	r.next[partition] = to
	return r.Damage(partition, from, to, cause)
}

func (r *reading) handleChunk(c Chunk, key string, data []byte) error {
	if c.Start > r.next[c.Partition] {
		if err := r.reach(c.Partition, c.Start); err != nil {
			return err
		}
	}
	next, end := &r.next[c.Partition], r.topic.Partitions[c.Partition].End
	err := c.eachBatch(key, data, func(v batch.View) (err error) {
		if int64(v.NextOffset()) <= *next || *next >= end {
			return nil
		}
		if int64(v.NextOffset()) > end {
			if v, err = v.Before(ids.Offset(end), maxRecordsBytes); err != nil {
				return fmt.Errorf("%s: %w: %v", key, ErrDamaged, err)
			}
		}
		if r.topic.Partitions[c.Partition].leavesOut(v) {
			v = batch.Empty(v.BaseOffset(), v.NextOffset(), 0, batch.HeaderSize)
		}
		*next = int64(v.NextOffset())
		return r.Batch(c.Partition, v)
	})
	if errors.Is(err, ErrDamaged) {
		return r.lose(c.Partition, min(c.End, end), err)
	}
	return err
}

// Check returns an error that satisfies IsDamage if an object of a topic is missing or has another size. With `deep` it
// reads every batch instead.
func (s *Store) Check(ctx context.Context, t *Topic, deep bool) error {
	if deep {
		return s.Read(ctx, t, Visitor{
			Batch: func(int32, batch.View) error { return nil },
			Damage: func(partition int32, from, to int64, cause error) error {
				return fmt.Errorf("the offsets %d-%d of partition %d: %w", from, to-1, partition, cause)
			},
		})
	}
	var packs []Ref
	for ref, err := range s.packs(ctx, t, func(Ref) bool { return true }) {
		if err != nil {
			return err
		}
		packs = append(packs, ref)
	}
	return s.checkSizes(ctx, t, packs)
}

// CheckSome is like Check, but its cost does not grow with the topic. It takes the objects that the run names itself,
// and the entries of one list of each level. Successive values of `turn` reach all lists.
func (s *Store) CheckSome(ctx context.Context, t *Topic, turn int) error {
	refs := slices.Clone(t.Packs)
	lists := slices.DeleteFunc(slices.Clone(t.Packs), func(r Ref) bool { return r.Level == 0 })
	for len(lists) > 0 && lists[0].Level > 0 {
		entries, err := s.entries(ctx, t, lists[turn%len(lists)])
		if err != nil {
			return err
		}
		refs, lists, turn = append(refs, entries...), entries, turn/len(lists)
	}
	return s.checkSizes(ctx, t, refs)
}

func (s *Store) checkSizes(ctx context.Context, t *Topic, refs []Ref) error {
	errs := make([]error, len(refs))
	parallel.For(parallelCalls, len(refs), func(i int) {
		key := s.prefix + t.key(refs[i])
		size, err := s.objects.Size(ctx, key)
		if err == nil && size != refs[i].Size {
			err = fmt.Errorf("%s: %w: it has %d bytes instead of %d", key, ErrDamaged, size, refs[i].Size)
		}
		errs[i] = err
	})
	return cmp.Or(errs...)
}
