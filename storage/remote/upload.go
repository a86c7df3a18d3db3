package remote

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/storage/remote/catalog"
	"github.com/gregorbroker/gregor/storage/segment"
	"github.com/gregorbroker/gregor/storage/throttle"
)

// Upload copies a segment to the store, and returns its custom metadata. It calls pace, which may be nil, before it
// first reads bytes of the log; calls may be concurrent. An invalid batch is ErrLocalDamage. After an error some objects may
// exist, but never all.
func (s *Storage) Upload(ctx context.Context, seg *catalog.Segment, f Files, pace func(ctx context.Context, bytes int) error) (custom []byte, err error) {
	if seg.Size > math.MaxInt32 {
		return nil, fmt.Errorf("a segment of %d bytes is too large for remote storage", seg.Size)
	}
	for k := range indexKinds {
		if n := len(f.index(k)); n > maxIndexBytes-sealedOverhead {
			return nil, fmt.Errorf("the %s has %d bytes, too many for remote storage: lower segment.bytes", k, n)
		}
	}
	if _, err := parseTxnIndex(seg, f.TxnIndex); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrLocalDamage, err)
	}
	log := &checkedLog{ctx: ctx, seg: seg, file: f.Log, index: f.OffsetIndex, pace: pace, unchecked: f.Damaged || f.Verified, verified: f.Verified, checkers: map[int64]*logChecker{}}
	custom, err = s.layout.upload(ctx, seg, f, log)
	if damage := log.damage(); damage != nil {
		return nil, damage
	}
	return custom, err
}

// checkedLog verifies the batches of a log file while a store reads it. A store reads several parts at once, each in
// order, so every part has its own checker.
type checkedLog struct {
	ctx     context.Context
	seg     *catalog.Segment
	file    io.ReaderAt
	index   segment.OffsetIndex
	pace    func(context.Context, int) error
	limiter *throttle.Throttle // upload.rate.limit.bytes.per.second, for all uploads together; may be nil
	// verified is Files.Verified. unchecked is that or Files.Damaged.
	verified, unchecked bool

	mu         sync.Mutex
	checkers   map[int64]*logChecker // by the position at which they continue
	paced      ranges
	damaged    error
	otherEpoch bool // a batch has another leader epoch than seg.Epochs give it
}

func (l *checkedLog) matchesEpochs() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return !l.unchecked && !l.otherEpoch && len(l.seg.Epochs) > 0
}

func (l *checkedLog) damage() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.damaged
}

func (l *checkedLog) startsCompressed() bool {
	header := make(batch.View, batch.HeaderSize)
	n, _ := l.file.ReadAt(header, 0) // the upload meets the same error
	h, invalid := segment.ParseHeader(header[:n])
	return invalid == "" && h.Codec() != batch.None
}

// ReadAt withholds bytes that complete an invalid batch, so the store cannot finish the object.
func (l *checkedLog) ReadAt(p []byte, pos int64) (n int, err error) {
	if rest := max(l.seg.Size-pos, 0); int64(len(p)) > rest {
		p, err = p[:rest], io.EOF
	}
	if len(p) == 0 {
		return 0, err
	}
	if err := l.wait(block{pos, pos + int64(len(p))}); err != nil {
		return 0, err
	}
	if l.unchecked {
		n, failure := l.file.ReadAt(p, pos)
		return n, cmp.Or(failure, err)
	}
	c, failure := l.checkerAt(pos)
	if failure == nil {
		failure = l.readNext(c, p)
	}
	if failure != nil {
		return 0, failure
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.checkers[c.read], l.otherEpoch = c, l.otherEpoch || c.otherEpoch
	return len(p), err
}

// uploadLead is how far uploads may be ahead of their rate. It makes up for timers that fire late.
const uploadLead = 100 * time.Millisecond

// wait paces each byte once. A store may read a part twice, first to compute its checksum.
func (l *checkedLog) wait(b block) error {
	l.mu.Lock()
	bytes := int(l.paced.add(b))
	l.mu.Unlock()
	if bytes == 0 {
		return nil
	}
	if l.pace != nil {
		if err := l.pace(l.ctx, bytes); err != nil {
			return err
		}
	}
	if l.limiter != nil && !sleep.For(l.ctx, l.limiter.Add(bytes, time.Now())-uploadLead) {
		return l.ctx.Err()
	}
	return nil
}

// readNext reads and checks the bytes at the checker's position.
func (l *checkedLog) readNext(c *logChecker, p []byte) error {
	n, err := l.file.ReadAt(p, c.read)
	switch {
	case n == len(p):
		err = c.check(p)
	case err == io.EOF:
		err = fmt.Errorf("the file has fewer than %d bytes", l.seg.Size)
	default:
		return fmt.Errorf("read the local segment: %w", err)
	}
	if err == nil {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.damaged = fmt.Errorf("%w: %s, segment %d: %w", ErrLocalDamage, l.seg.Partition.TopicPartition, l.seg.Start, err)
	return l.damaged
}

// checkerAt returns a checker that has seen the bytes before pos, from the start of a batch.
func (l *checkedLog) checkerAt(pos int64) (*logChecker, error) {
	l.mu.Lock()
	c, err := l.checkers[pos], l.damaged
	delete(l.checkers, pos)
	l.mu.Unlock()
	if c != nil || err != nil {
		return c, err
	}
	c = newLogChecker(l.seg, l.seg.Epochs, l.batchBefore(pos))
	buf := getBuffer(64 << 10)
	defer putBuffer(buf)
	for c.read < pos && err == nil {
		err = l.readNext(c, buf[:min(int64(len(buf)), pos-c.read)])
	}
	return c, err
}

// batchBefore returns the position of a batch whose header ends at or before pos. The checker of the previous part then
// compares that header with its predecessor.
func (l *checkedLog) batchBefore(pos int64) int64 {
	e, ok := l.index.ByPosition(l.seg.Start, pos-batch.HeaderSize)
	if !ok || e.Position > pos-batch.HeaderSize {
		return 0
	}
	var header [batch.HeaderSize]byte
	if n, _ := l.file.ReadAt(header[:], e.Position); n < len(header) {
		return 0
	}
	if h, reason := segment.ParseHeader(header[:]); reason != "" || h.Base < l.seg.Start || h.Last > e.Offset {
		return 0 // the index may be wrong, which is no damage of the log
	}
	return e.Position
}

// ranges is a set of positions. Its elements do not touch each other.
type ranges []block

// add returns how many of the block's positions are new.
func (r *ranges) add(b block) int64 {
	before := int64(0)
	*r = slices.DeleteFunc(*r, func(old block) bool {
		touches := old.from <= b.to && b.from <= old.to
		if touches {
			before, b = before+old.size(), block{min(b.from, old.from), max(b.to, old.to)}
		}
		return touches
	})
	*r = append(*r, b)
	return b.size() - before
}
