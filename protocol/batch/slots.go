package batch

import (
	"context"
	"fmt"
	"math"
	"runtime"

	"github.com/gregorbroker/gregor/internal/fair"
)

// streamBytes is the memory that a stream needs for its buffers and a compressor, without its history.
const streamBytes = 16 << 20

// Slots limits the batches that a node decompresses or compresses at the same time. A codec needs several MiB, and the
// scheduler interrupts it. Without a limit, each connection could therefore hold such memory. Nil limits nothing.
//
// Applications get the slots in rotation. Small batches never wait for large ones, which may take seconds.
//
// There is no deadlock, because a Scanner gives its slot back before it waits for another one, and because a goroutine
// uses only one Scanner at a time.
type Slots struct {
	small *fair.Turns // counts the batches of up to keptScratch bytes without compression
	large *fair.Turns // counts the memory for all others, in bytes

	largeBytes int64
	coreBytes  int64 // each large batch counts at least this much, so that each core works on at most one
}

// NewSlots returns the slots of a node that has largeBytes of memory for its large batches.
func NewSlots(cores int, largeBytes int64) *Slots {
	largeBytes = max(largeBytes, streamBytes)
	return &Slots{small: fair.NewTurns(2 * cores), large: fair.NewTurns(int(largeBytes)),
		largeBytes: largeBytes, coreBytes: largeBytes / int64(cores)}
}

// Scanner returns a Scanner that waits for these slots. A nil owner is the node itself.
func (s *Slots) Scanner(owner *fair.Owner) Scanner { return Scanner{slot: slot{of: s, owner: owner}} }

// Decompress is like the function Decompress, and waits for a slot. The limit should be a few MiB.
func (s *Slots) Decompress(owner *fair.Owner, dst []byte, c Codec, src []byte, limit int64) ([]byte, error) {
	held := slot{of: s, owner: owner}
	held.takeSmall()
	defer held.release()
	return Decompress(dst, c, src, limit)
}

// maxBuffer returns the size of the largest buffer that a batch may need, in bytes.
func (s *Slots) maxBuffer() int64 {
	if s == nil {
		return math.MaxInt32
	}
	return min(s.largeBytes, math.MaxInt32)
}

// wholeBlockBytes returns the size up to which a stream decodes a block of snappy in one piece. That is several times
// faster than in a ring, but needs memory for the whole block.
func (s *Slots) wholeBlockBytes() int64 {
	if s == nil {
		return keptScratch
	}
	return max(s.largeBytes/4, keptScratch)
}

func (s *Slots) checkBuffer(bytes int64) error {
	if bytes > s.maxBuffer() {
		return fmt.Errorf("%w: it needs %d bytes of memory, and the broker has %d for batches; "+
			"send smaller batches, or give the broker more memory", ErrTooLarge, bytes, s.maxBuffer())
	}
	return nil
}

// slot is the part of Slots that one Scanner holds.
type slot struct {
	of    *Slots
	owner *fair.Owner

	turns  *fair.Turns // nil if nothing is held
	held   int64
	memory int64 // the part of `held` that releaseCore keeps
}

// takeSmall waits for the slot of a small batch, unless any slot is held.
func (s *slot) takeSmall() {
	if s.of != nil && s.turns == nil {
		s.take(s.of.small, 1)
	}
}

// takeLarge waits for the memory of a stream and of buffers with the given size. The caller holds no such buffer yet.
func (s *slot) takeLarge(bufferBytes int64) {
	if s.of == nil {
		return
	}
	memory := min(streamBytes+bufferBytes, s.of.largeBytes)
	if s.turns != s.of.large || s.held < memory {
		s.take(s.of.large, max(memory, s.of.coreBytes))
	}
	s.memory = memory
	if bufferBytes > s.of.largeBytes/2 {
		// The buffers of the previous batch still take their memory. The collector would begin only after the next
		// allocation, which can be too late for a small node.
		runtime.GC()
	}
}

func (s *slot) take(turns *fair.Turns, n int64) {
	s.release()
	turns.TakeN(context.Background(), s.owner, n)
	s.turns, s.held = turns, n
}

// releaseCore keeps only the memory of a large batch.
func (s *slot) releaseCore() {
	if s.turns == nil {
		return
	}
	s.turns.ReleaseN(s.held - s.memory)
	s.held = s.memory
	if s.held == 0 {
		s.turns = nil
	}
}

func (s *slot) release() {
	s.memory = 0
	s.releaseCore()
}
