package vfs

import (
	"errors"
	"math"
	"os"
	"testing"

	"golang.org/x/sys/unix"
)

func TestSpaceCountsInFragments(t *testing.T) {
	for _, c := range []struct {
		st          unix.Statfs_t
		free, total int64
	}{
		{unix.Statfs_t{Bsize: 1 << 20, Frsize: 4096, Bavail: 2, Blocks: 10}, 8192, 40960},
		{unix.Statfs_t{Bsize: 512, Bavail: 2, Blocks: 10}, 1024, 5120},
		{unix.Statfs_t{Bsize: 1, Frsize: 1, Bavail: math.MaxUint64, Blocks: math.MaxUint64}, math.MaxInt64, math.MaxInt64},
		{unix.Statfs_t{}, 0, 0},
	} {
		if free, total := spaceOf(&c.st); free != c.free || total != c.total {
			t.Errorf("%+v: %d of %d bytes are free, want %d of %d", c.st, free, total, c.free, c.total)
		}
	}
}

// A mount point or a security policy gives these codes although the folder is writable. Waiting would only hide them.
func TestRefusalOfLinuxIsNoHeldFile(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"/1-0", "/T-0", "/t-0", "/u-0"} {
		must(t, OS.MkdirAll(dir+name))
	}
	for _, code := range []error{unix.EACCES, unix.EBUSY} {
		for _, err := range []error{
			&os.LinkError{Op: "rename", Old: dir + "/t-0", New: dir + "/t-0-delete", Err: code},
			&os.PathError{Op: "remove", Path: dir + "/t-0", Err: code},
		} {
			if errors.Is(nameError(err), ErrBusy) {
				t.Error(err)
			}
		}
	}
	err := nameError(&os.PathError{Op: "unlinkat", Path: dir + "/.nfs01", Err: unix.EBUSY})
	if !errors.Is(err, ErrBusy) {
		t.Errorf("a removed file that is still open on NFS: %v", err)
	}
}
