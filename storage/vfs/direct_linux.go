package vfs

import (
	"errors"

	"golang.org/x/sys/unix"

	"github.com/gregorbroker/gregor/internal/netpoll"
)

// directFile needs one system call for a durable write, which does not wait for the file's modification time.
type directFile struct{ osFile }

func openDirect(name string, flag int) (File, error) {
	f, err := openFile(name, flag|unix.O_DSYNC, fileMode)
	if err != nil {
		return nil, err
	}
	_, _ = unix.FcntlInt(f.Fd(), unix.F_SETFL, unix.O_DIRECT) // a file system that refuses it uses the page cache
	return directFile{osFile{f}}, nil
}

func (f directFile) WriteAt(p []byte, off int64) (int, error) {
	netpoll.HandOff()
	n, err := f.File.WriteAt(p, off)
	if errors.Is(err, unix.EINVAL) { // the disk's blocks are larger than BlockSize
		if _, failed := unix.FcntlInt(f.Fd(), unix.F_SETFL, 0); failed == nil {
			return f.File.WriteAt(p, off)
		}
	}
	return n, err
}

// Sync has nothing to do.
func (directFile) Sync() error { return nil }
