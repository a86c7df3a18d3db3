package faultdisk

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gregorbroker/gregor/storage/vfs"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func want(t *testing.T, err, target error) {
	t.Helper()
	if !errors.Is(err, target) {
		t.Errorf("got %v, want %v", err, target)
	}
}

// mounted returns a disk in dir with a mount, and an open file of two bytes.
func mounted(t *testing.T, dir string, s Storage) (*Disk, *Mount, vfs.File) {
	d, err := New(dir, s, time.Now)
	must(t, err)
	m := NewMount([]*Disk{d})
	t.Cleanup(m.Close)
	f, err := m.OpenFile(filepath.Join(dir, "file"), os.O_RDWR|os.O_CREATE)
	must(t, err)
	must(t, write(f, 0))
	must(t, write(f, 1))
	return d, m, f
}

func write(f vfs.File, off int64) error {
	_, err := f.WriteAt([]byte{1}, off)
	return err
}

func TestFullAndFailingDisks(t *testing.T) {
	for _, s := range []Storage{Durable, Temporary, Memory} {
		d, m, f := mounted(t, t.TempDir(), s)
		d.SetFault(Fault{Full: true})
		must(t, write(f, 1))
		want(t, write(f, 2), vfs.ErrNoSpace)
		want(t, m.MkdirAll(filepath.Join(d.Dir(), "new")), vfs.ErrNoSpace)
		if free, _, err := m.Space(d.Dir()); free != 0 || err != nil {
			t.Errorf("%d bytes are free: %v", free, err)
		}
		d.SetFault(Fault{Fails: true})
		want(t, f.Sync(), syscall.EIO)
		want(t, m.SyncDir(d.Dir()), syscall.EIO)
		if f.Fd() != vfs.NoFd {
			t.Error("sendfile can read the failed disk")
		}
		d.SetFault(Fault{})
		must(t, write(f, 2))
		if (f.Fd() == vfs.NoFd) != (s == Memory) {
			t.Errorf("storage %d has the descriptor %d", s, f.Fd())
		}
		want(t, m.MkdirAll(d.Dir()+"0"), fs.ErrNotExist)
	}
}

func TestSlowAndHangingDisks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, m, f := mounted(t, "/disk", Memory)
		d.SetFault(Fault{Delay: time.Second})
		began := time.Now()
		if must(t, write(f, 2)); time.Since(began) != time.Second {
			t.Errorf("a write took %v", time.Since(began))
		}
		for _, end := range []struct {
			do  func()
			err error
		}{{func() { d.SetFault(Fault{}) }, nil}, {m.Crash, errCrashed}} {
			d.SetFault(Fault{Hangs: true})
			written := make(chan error, 1)
			go func() { written <- write(f, 3) }()
			if time.Sleep(time.Hour); len(written) > 0 {
				t.Fatal("the write did not hang")
			}
			end.do()
			want(t, <-written, end.err)
		}
	})
}

func TestACrashEndsWritesAndCloseReleasesLocks(t *testing.T) {
	for _, s := range []Storage{Durable, Memory} {
		d, m, f := mounted(t, t.TempDir(), s)
		lock := filepath.Join(d.Dir(), ".lock")
		_, err := m.Lock(lock)
		must(t, err)
		m.Crash()
		want(t, write(f, 2), errCrashed)
		want(t, m.Remove(f.Name()), errCrashed)
		m.Close()
		next := NewMount([]*Disk{d})
		defer next.Close()
		_, err = next.Lock(lock)
		must(t, err)
		if info, err := next.Stat(f.Name()); err != nil || info.Size != 2 {
			t.Errorf("the file has %d bytes: %v", info.Size, err)
		}
	}
}

func TestLosePowerKeepsWhatIsSynced(t *testing.T) {
	d, m, f := mounted(t, "/a/disk", Memory)
	must(t, errors.Join(f.Sync(), m.SyncDir(d.Dir()), write(f, 2)))
	m.Close()
	d.LosePower()
	if info, err := NewMount([]*Disk{d}).Stat(f.Name()); err != nil || info.Size != 2 {
		t.Errorf("the file has %d bytes: %v", info.Size, err)
	}
	must(t, d.Wipe())
	if entries, err := NewMount([]*Disk{d}).ReadDir(d.Dir()); err != nil || len(entries) > 0 {
		t.Errorf("the wiped disk has %v: %v", entries, err)
	}
}

func TestAHealthyDiskAllocatesNothing(t *testing.T) {
	_, _, f := mounted(t, t.TempDir(), Durable)
	b := make([]byte, 1)
	if n := testing.AllocsPerRun(10_000, func() {
		_, _ = f.WriteAt(b, 0)
		_, _ = f.ReadAt(b, 0)
	}); n > 0 {
		t.Errorf("%v allocations", n)
	}
}
