package conn

import "fmt"

// A region is a part of a file that a reply contains. Regions of up to copyBelow bytes are copied and
// written together with the reply, because this needs fewer system calls than sendfile. On systems
// without sendfile, regions are copied in pieces of copyPiece bytes.
const (
	copyBelow = 16 << 10
	copyPiece = 256 << 10
)

// noFd is the result of RegionFile.Fd for a file that has no descriptor at the moment.
const noFd = ^uintptr(0)

// region adds r to the reply. A large region is written with sendfile, and a small region is copied to
// o.store.
func (o *output) region(c *Conn, r Region) error {
	if r.Len <= copyBelow || c.raw == nil || r.File.Fd() == noFd {
		return o.copyRegion(c, r)
	}
	if err := o.tryKernelTLS(c); err != nil {
		return err
	}
	if c.encryptsInProcess() {
		return o.copyRegion(c, r)
	}
	if err := o.send(c, true); err != nil {
		return err
	}
	c.srv.counters.BytesOut.Add(int64(r.Len))
	return o.raw.sendFile(c, r)
}

// copyRegion reads r into o.store, and writes o.store whenever the copies reach copyPiece bytes.
func (o *output) copyRegion(c *Conn, r Region) error {
	for off := 0; off < r.Len; {
		n := min(r.Len-off, copyPiece)
		b := takeBlock(n)
		o.copies = append(o.copies, b)
		if m, err := r.File.ReadAt(b.mem, r.Off+int64(off)); m < n {
			return fmt.Errorf("read %d bytes of a reply at %d: %w", n, r.Off+int64(off), noEOF(err))
		}
		o.store = append(o.store, b.mem)
		off += n
		if o.copied += n; o.copied >= copyPiece {
			// The reply may end here, so the kernel must not wait for more bytes.
			if err := o.send(c, false); err != nil {
				return err
			}
		}
	}
	return nil
}
