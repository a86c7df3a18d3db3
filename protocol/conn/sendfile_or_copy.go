package conn

import (
	"errors"
	"fmt"
	"time"
)

// A region is a part of a file that a reply contains. Regions of up to copyBelow bytes are copied and
// written together with the reply, because this needs fewer system calls than sendfile. On systems
// without sendfile, regions are copied in pieces of copyPiece bytes.
const (
	copyBelow = 16 << 10
	copyPiece = 256 << 10
)

// noFd is the result of RegionFile.Fd for a file that has no descriptor at the moment.
const noFd = ^uintptr(0)

// memoryFile is a RegionFile whose content is in memory, and does not change until the region is released.
type memoryFile interface{ Bytes() []byte }

// readError says that a reply has failed because of a region's file, and not because of the socket.
type readError struct {
	owner RegionOwner
	file  string
	pos   int64
	err   error
}

func (e *readError) Error() string {
	return fmt.Sprintf("read %s at byte %d for a reply: %v", e.file, e.pos, e.err)
}

func (e *readError) Unwrap() error { return e.err }

// failedAt returns the error for a read of r's file at a position. A short read without an error has a nil err.
func (r Region) failedAt(pos int64, err error) error {
	return &readError{owner: r.Owner, file: r.File.Name(), pos: pos, err: noEOF(err)}
}

// reportReadError tells the owner of a file if the write of a reply has failed because of that file.
func reportReadError(err error) {
	if failed, ok := errors.AsType[*readError](err); ok && failed.owner != nil {
		failed.owner.ReadFailed(failed.err)
	}
}

// region adds r to the reply. A large region is written with sendfile or from its memory, and a small region is copied to
// o.store.
func (o *output) region(c *Conn, r Region, replied time.Time) error {
	o.verified = wholeRegion(r, replied)
	defer func() { o.verified = verifiedPart{} }() // an idle connection must not keep a segment in memory
	memory, inMemory := r.File.(memoryFile)
	if r.Len <= copyBelow || c.raw == nil || !inMemory && r.File.Fd() == noFd {
		return o.copyRegion(c, r)
	}
	if err := o.tryKernelTLS(c); err != nil {
		return err
	}
	if c.encryptsInProcess() {
		return o.copyRegion(c, r)
	}
	if inMemory {
		o.store = append(o.store, memory.Bytes()[r.Off:][:r.Len])
		return o.send(c, false)
	}
	if err := o.send(c, true); err != nil {
		return err
	}
	unsent, err := o.raw.sendFile(c, r)
	c.srv.counters.BytesOut.Add(int64(r.Len - unsent))
	if err != nil {
		return err
	}
	r.Off, r.Len = r.Off+int64(r.Len-unsent), unsent
	return o.copyRegion(c, r)
}

// pieceSize returns the number of bytes that a connection may copy before it writes them. A client that reads slowly
// keeps its piece in memory, so the pieces become small when there are many. They remain large enough that a small
// reply, which must not block, is complete before it is written.
func (s *Server) pieceSize() int {
	if s.budget != nil && s.copied.Load() > s.budget.limit.Load()/4 {
		return 2 * copyBelow
	}
	return copyPiece
}

// copyRegion reads r into o.store, and writes o.store whenever the copies reach the size of a piece.
func (o *output) copyRegion(c *Conn, r Region) error {
	for off := 0; off < r.Len; {
		piece := c.srv.pieceSize()
		n, err := o.verified.sendable(r.Off+int64(off), min(r.Len-off, piece))
		if err != nil {
			return err
		}
		b := takeBlock(n)
		o.copies, o.copied = append(o.copies, b), o.copied+n
		c.srv.copied.Add(int64(n))
		if m, err := r.File.ReadAt(b.mem, r.Off+int64(off)); m < n {
			return r.failedAt(r.Off+int64(off+m), err)
		}
		o.store = append(o.store, b.mem)
		off += n
		if o.copied >= piece {
			// The reply may end here, so the kernel must not wait for more bytes.
			if err := o.send(c, false); err != nil {
				return err
			}
		}
	}
	return nil
}
