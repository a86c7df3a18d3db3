package conn

import (
	"errors"
	"io"
	"io/fs"
	"net"
	"os"
	"syscall"
	"unsafe"

	"github.com/gregorbroker/gregor/internal/fallback"
	"github.com/gregorbroker/gregor/internal/netpoll"
	"golang.org/x/sys/unix"
)

// rawOf returns access to the socket of a TCP connection that is not encrypted, and nil for
// other connections.
func rawOf(nc net.Conn) syscall.RawConn {
	var raw syscall.RawConn
	var err error
	switch nc := nc.(type) {
	case *net.TCPConn:
		raw, err = nc.SyscallConn()
	case Wrapper:
		raw, err = nc.RawConn()
	}
	if err != nil {
		return nil
	}
	return raw
}

// limitUnsent limits the bytes that wait in a socket, which may be nil. Unlike a small send buffer, this does not limit
// the bytes in flight, so long links keep their rate. The connection also works if the kernel refuses the option.
func limitUnsent(socket syscall.RawConn, bytes int) {
	if socket == nil {
		return
	}
	_ = socket.Control(func(fd uintptr) {
		recordBufferError(unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, bytes))
	})
}

// rawWriter writes to a socket, one operation at a time. The arguments of an operation are fields, and
// the functions for RawConn are created only once. This avoids an allocation for each write.
type rawWriter struct {
	all  func(fd uintptr) bool // the method sendAll
	some func(fd uintptr) bool // the method sendSome
	conn *Conn
	bufs [][]byte // not sent yet
	more int      // MSG_MORE if the reply continues after bufs
	msg  unix.Msghdr
	iov  [maxPieces]unix.Iovec
	file int
	off  int64
	left int // bytes of the file that are not sent yet
	sent int // bytes that sendSome has sent
	err  error
}

// maxSend is the largest number of bytes per sendfile call. The call blocks a thread while
// the disk is read.
const maxSend = 1 << 20

// run performs one operation. If `wait` is true, it returns when all data is sent. If `wait` is false,
// it sends only the data that the socket accepts at once.
func (w *rawWriter) run(c *Conn, wait bool) error {
	if w.all == nil {
		w.conn, w.all, w.some = c, w.sendAll, w.sendSome
	}
	w.err, w.sent = nil, 0
	var err error
	if wait {
		err = c.raw.Write(w.all)
	} else if t, ok := c.raw.(WrappedRawConn); ok {
		err = t.TryWrite(w.some)
	} else {
		err = c.raw.Write(w.some)
	}
	if err != nil {
		return err
	}
	return w.err
}

// sendSome sends as many bytes as the socket accepts without blocking. If the socket accepts no bytes,
// this is no error.
func (w *rawWriter) sendSome(fd uintptr) bool {
	n, err := w.sendmsg(int(fd))
	switch {
	case err == nil:
		w.sent = n
	case !errors.Is(err, unix.EAGAIN) && !errors.Is(err, unix.EINTR):
		w.err = os.NewSyscallError("sendmsg", err)
	}
	return true
}

// try writes as many bytes of bufs as the socket accepts without blocking, and returns their number.
func (w *rawWriter) try(c *Conn, bufs [][]byte) (int, error) {
	w.bufs = bufs
	err := w.run(c, false)
	w.bufs = nil
	return w.sent, err
}

// sendAll sends the data and returns true when everything is sent. If the socket accepts no more data,
// sendAll returns false, and RawConn calls sendAll again later.
func (w *rawWriter) sendAll(fd uintptr) bool {
	for len(w.bufs) > 0 || w.left > 0 {
		err := w.sendNext(int(fd))
		switch {
		case errors.Is(err, unix.EINTR):
		case errors.Is(err, unix.EAGAIN):
			return false
		case err != nil:
			w.err = err
			return true
		default:
			w.conn.act.writeProgress()
		}
	}
	return true
}

// sendNext makes one system call. It sends from w.bufs, or from the file if w.bufs is empty.
func (w *rawWriter) sendNext(fd int) error {
	if len(w.bufs) > 0 {
		n, err := w.sendmsg(fd)
		if err != nil {
			return os.NewSyscallError("sendmsg", err)
		}
		w.bufs = skip(w.bufs, n)
		return nil
	}
	size, err := w.conn.out.verified.sendable(w.off, min(w.left, maxSend))
	if err != nil {
		return err
	}
	call := netpoll.Begin(uintptr(w.file), size)
	n, err := unix.Sendfile(fd, w.file, &w.off, size)
	call.End()
	if err != nil {
		return os.NewSyscallError("sendfile", err)
	}
	if n == 0 {
		return io.ErrUnexpectedEOF
	}
	w.left -= n
	return nil
}

// send writes bufs. If `more` is true, the kernel is told that more data follows at once.
func (w *rawWriter) send(c *Conn, bufs [][]byte, more bool) error {
	w.bufs = bufs
	if more {
		w.more = unix.MSG_MORE
	}
	err := w.run(c, true)
	w.bufs, w.more = nil, 0
	return err
}

// maxPieces is the largest number of buffers that sendmsg sends without an allocation.
const maxPieces = 8

// maxBuffers is the largest number of buffers that Linux accepts in one call (UIO_MAXIOV).
const maxBuffers = 1024

// sendmsg makes one system call for the first maxBuffers of bufs. For small writes it uses RawSyscall,
// which does not inform Go's scheduler. This is allowed because the call never blocks. It saves time:
// informing the scheduler costs more than the call itself, and in an idle process it wakes the monitor
// thread each time.
func (w *rawWriter) sendmsg(fd int) (int, error) {
	flags := w.more | unix.MSG_DONTWAIT | unix.MSG_NOSIGNAL
	size := 0
	for i, b := range w.bufs {
		if size += len(b); size > copyBelow || i == maxPieces {
			return unix.SendmsgBuffers(fd, w.bufs[:min(len(w.bufs), maxBuffers)], nil, nil, flags)
		}
		w.iov[i].Base = unsafe.SliceData(b)
		w.iov[i].SetLen(len(b))
	}
	w.msg.Iov = &w.iov[0]
	w.msg.SetIovlen(len(w.bufs))
	n, _, errno := syscall.RawSyscall(unix.SYS_SENDMSG, uintptr(fd), uintptr(unsafe.Pointer(&w.msg)), uintptr(flags))
	clear(w.iov[:len(w.bufs)])
	if errno != 0 {
		return 0, errno
	}
	return int(n), nil
}

// rawReader reads from a socket without informing Go's scheduler, like sendmsg.
type rawReader struct {
	step func(fd uintptr) bool
	p    []byte
	n    int
	err  error
}

// read waits for data and reads at most len(p) bytes. p must be small, because the scheduler
// is not informed.
func (r *rawReader) read(raw syscall.RawConn, p []byte) (int, error) {
	if r.step == nil {
		r.step = r.once
	}
	r.p, r.n, r.err = p, 0, nil
	if err := raw.Read(r.step); err != nil {
		return 0, err
	}
	return r.n, r.err
}

// once makes a single attempt to read from the socket. If there is no data, it returns false, and
// RawConn calls it again later.
func (r *rawReader) once(fd uintptr) bool {
	for {
		n, _, errno := syscall.RawSyscall(unix.SYS_READ, fd, uintptr(unsafe.Pointer(unsafe.SliceData(r.p))), uintptr(len(r.p)))
		switch {
		case errno == unix.EINTR:
			continue
		case errno == unix.EAGAIN:
			return false
		case errno != 0:
			r.err = os.NewSyscallError("read", errno)
		case n == 0:
			r.err = io.EOF
		default:
			r.n = int(n)
		}
		return true
	}
}

// sendFile sends a region with sendfile, so that its bytes are not copied into this process. If sendfile is not
// available for this file, it returns the bytes that the caller must copy, and no error. The next region tries again,
// because it may be on another file system.
func (w *rawWriter) sendFile(c *Conn, r Region) (unsent int, err error) {
	w.file, w.off, w.left = int(r.File.Fd()), r.Off, r.Len
	err = w.run(c, true)
	unsent, w.left = w.left, 0
	_, unverified := errors.AsType[*readError](w.err)
	switch {
	case w.err == nil || unverified: // the error is not that of sendfile
		return unsent, err
	case isUnsupported(w.err):
		fallback.Record("records are copied to clients, which costs CPU time", w.err,
			"Put log.dirs on ext4 or XFS, and allow sendfile in the unit's SystemCallFilter or the container's seccomp profile")
		return unsent, nil
	}
	return unsent, r.attribute(w.err, w.off, c.tls != nil)
}

// isUnsupported reports whether an error of sendfile comes from a file system that cannot splice, or from a sandbox.
func isUnsupported(err error) bool {
	return errors.Is(err, unix.EINVAL) || errors.Is(err, errors.ErrUnsupported) || errors.Is(err, fs.ErrPermission)
}

// attribute returns a readError if r's file has caused the error of sendfile at a position, and otherwise err.
//
// sendfile does not say which side has failed, and network file systems return the same errors as sockets. So a read
// of the same byte decides. EIO needs no such proof, unless the kernel encrypts: a cipher's driver can return it too.
func (r Region) attribute(err error, pos int64, kernelEncrypts bool) error {
	if errors.Is(err, io.ErrUnexpectedEOF) {
		return r.failedAt(pos, err)
	}
	if errors.Is(err, unix.EIO) && !kernelEncrypts {
		return r.failedAt(pos, &fs.PathError{Op: "sendfile", Path: r.File.Name(), Err: unix.EIO})
	}
	if n, readErr := r.File.ReadAt(make([]byte, 1), pos); n == 0 {
		return r.failedAt(pos, readErr)
	}
	return err
}
