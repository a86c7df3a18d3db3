package vfs

import (
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

// The kernel may evict a page at any time, so this test only requires that pages are cached directly after their use.
func TestOldPagesInTheRealPageCache(t *testing.T) {
	const limit, size = 4 << 20, 24<<20 + 100
	dir := t.TempDir()
	f, err := OS.OpenFile(filepath.Join(dir, "log"), os.O_RDWR|os.O_CREATE)
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	check(err)
	defer f.Close()
	_, err = f.WriteAt(make([]byte, size), 0)
	check(err)
	if !IsCached(OS, f.Name(), size) {
		t.Error("a file that was just written is not cached")
	}
	if !f.IsResident(0, size) {
		t.Error("a file that was just written is not resident")
	}
	var fs unix.Statfs_t
	check(unix.Statfs(dir, &fs))
	if fs.Type != unix.EXT4_SUPER_MAGIC && fs.Type != unix.XFS_SUPER_MAGIC {
		t.Log("this file system may not drop pages")
		return
	}
	check(f.Sync())
	old, buf := newOldPages(OS, limit), make([]byte, 100_000)
	for name, read := range map[string]func(off int64) error{
		"loads": func(off int64) error {
			old.Load(f, off, int64(len(buf)))
			return (&CachedOnly{File: f}).Check(off, int64(len(buf)))
		},
		"a sequential reader": func(off int64) error {
			_, err := old.SequentialReader(f, size).ReadAt(buf, off)
			return err
		},
	} {
		check(f.Forget(0, size))
		if f.IsResident(5, 100) || f.IsResident(0, size) {
			t.Error("dropped pages are resident")
		}
		if _, err := (&CachedOnly{File: f}).ReadAt(buf, 5); err != ErrNotCached {
			t.Errorf("a read of dropped pages returned %v, want ErrNotCached", err)
		}
		for off := int64(0); off+int64(len(buf)) <= size; off += int64(len(buf)) {
			check(read(off))
		}
		var cached int64
		for off := int64(0); off+readUnit <= size; off += readUnit {
			cached += f.Cached(off, readUnit)
		}
		if cached == 0 || cached > 2*limit {
			t.Errorf("%s: %d bytes are cached, want about %d", name, cached, limit)
		}
	}
}

// A reader of a loaded block must not start the kernel's read-ahead, whose pages nobody would count.
func TestLoadReadsExactlyItsBlock(t *testing.T) {
	const size = 3*BlockBytes + 300_000
	dir := t.TempDir()
	var fs unix.Statfs_t
	if err := unix.Statfs(dir, &fs); err != nil || fs.Type != unix.EXT4_SUPER_MAGIC && fs.Type != unix.XFS_SUPER_MAGIC {
		t.Log("this file system may not drop pages")
		return
	}
	f, err := OS.OpenFile(filepath.Join(dir, "log"), os.O_RDWR|os.O_CREATE)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	_, err = f.WriteAt(make([]byte, size), 0)
	if err := errors.Join(err, f.Sync()); err != nil {
		t.Fatal(err)
	}
	for off := int64(0); off < size; off += BlockBytes {
		if err := f.Forget(0, size); err != nil {
			t.Fatal(err)
		}
		f.Load(off, BlockBytes)
		n := min(BlockBytes, size-off)
		if cached := f.Cached(off, n); cached != n {
			t.Fatalf("%d of %d bytes at %d are cached", cached, n, off)
		}
		if _, err := f.ReadAt(make([]byte, n), off); err != nil {
			t.Fatal(err)
		}
		if next := off + BlockBytes; next < size && f.(osFile).countCached(next, size-next) > 0 {
			t.Errorf("the kernel has read beyond the block at %d", off)
		}
	}
}

func TestCachestatAgreesWithMincore(t *testing.T) {
	const size = 4 << 20
	file, err := OS.OpenFile(filepath.Join(t.TempDir(), "log"), os.O_RDWR|os.O_CREATE)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	f, r := file.(osFile), rand.New(rand.NewPCG(1, 2))
	for range 20 { // the holes between these writes are not cached
		if _, err := f.WriteAt(make([]byte, r.IntN(size/10)), r.Int64N(size)); err != nil {
			t.Fatal(err)
		}
		for range 200 {
			off, n := r.Int64N(size), r.Int64N(size>>r.IntN(12))
			before, _ := f.cachedByPage(off, n)
			got := f.Cached(off, n)
			after, _ := f.cachedByPage(off, n)
			if before == after && got != before {
				t.Fatalf("%d of %d bytes at %d are cached, and by mincore %d", got, n, off, before)
			}
		}
	}
}

func BenchmarkCachedMiB(b *testing.B) {
	f, err := OS.OpenFile(filepath.Join(b.TempDir(), "log"), os.O_RDWR|os.O_CREATE)
	if err != nil {
		b.Fatal(err)
	}
	defer f.Close()
	if _, err := f.WriteAt(make([]byte, 1<<20), 0); err != nil {
		b.Fatal(err)
	}
	for b.Loop() {
		f.Cached(0, 1<<20)
	}
}
