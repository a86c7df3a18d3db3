package archive

import (
	"cmp"
	"errors"

	"golang.org/x/sys/unix"

	"github.com/gregorbroker/gregor/storage/vfs"
)

// directFile writes whole blocks past the page cache. That takes far less CPU, and keeps a broker's records in the cache.
type directFile struct{ vfs.File }

func bypassCache(f vfs.File) vfs.File { return directFile{f} }

func (f directFile) WriteAt(p []byte, at int64) (int, error) {
	const block = 4096
	n := 0
	if len(p) >= block && at%block == 0 && f.setFlags(unix.O_DIRECT) == nil {
		var err error
		n, err = f.File.WriteAt(p[:len(p)/block*block], at)
		if err = cmp.Or(f.setFlags(0), err); err != nil && !errors.Is(err, unix.EINVAL) { // the disk may demand another alignment
			return n, err
		}
	}
	rest, err := f.File.WriteAt(p[n:], at+int64(n))
	return n + rest, err
}

func (f directFile) setFlags(flags int) error {
	_, err := unix.FcntlInt(f.Fd(), unix.F_SETFL, flags)
	return err
}
