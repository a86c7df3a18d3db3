package vfs

import (
	"errors"
	"os"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/gregorbroker/gregor/internal/fallback"
)

// Cached prefers cachestat, which needs no mapping.
func (f osFile) Cached(off, n int64) int64 {
	if cached, ok := f.cachedByCount(off, n); ok {
		return cached
	}
	cached, _ := f.cachedByPage(off, n)
	return cached
}

// minMappedBytes is the length from which mincore and its mapping cost less than a read.
const minMappedBytes = 64 << 10

// IsResident usually needs one system call.
func (f osFile) IsResident(off, n int64) bool {
	if f.countCached(off, n) == n {
		return true
	}
	if n < minMappedBytes {
		return false
	}
	cached, ok := f.cachedByPage(off, n)
	return ok && cached == n
}

// cachedByPage returns n and false if it has no answer.
func (f osFile) cachedByPage(off, n int64) (cached int64, ok bool) {
	page := int64(os.Getpagesize())
	var resident [1024]byte
	for pos := off &^ (page - 1); pos < off+n; {
		pages := resident[:min((off+n-pos+page-1)/page, int64(len(resident)))]
		if err := mincore(f.Fd(), pos, pages); err != nil {
			return n, false
		}
		for _, flags := range pages {
			if flags&1 == 0 {
				return max(pos-off, 0), true
			}
			pos += page
		}
	}
	return n, true
}

// cachedByCount has no answer if the cached pages are scattered, before Linux 6.5, or under a filter of system calls.
func (f osFile) cachedByCount(off, n int64) (cached int64, ok bool) {
	cached = f.countCached(off, n)
	if cached <= 0 {
		return 0, cached == 0 && f.ownsPages()
	}
	// The page after the beginning is tested too, because a count sometimes misses pages.
	isBeginning := cached == n || f.countCached(off, cached) == cached && f.countCached(off+cached, 1) == 0
	return cached, isBeginning && f.isDelivered(off, cached)
}

// countCached returns the bytes of a range that its cached pages would cover if they were the first ones, or -1.
func (f osFile) countCached(off, n int64) int64 {
	var stat unix.Cachestat_t
	if n <= 0 || unix.Cachestat(uint(f.Fd()), &unix.CachestatRange{Off: uint64(off), Len: uint64(n)}, &stat, 0) != nil {
		return -1
	}
	page := int64(os.Getpagesize())
	return min(max(int64(stat.Cache)*page-off%page, 0), n)
}

// ownsPages is false for file systems that may keep the pages under another file, where cachestat does not look.
func (f osFile) ownsPages() bool {
	var fs unix.Statfs_t
	return unix.Fstatfs(int(f.Fd()), &fs) == nil && (fs.Type == unix.EXT4_SUPER_MAGIC || fs.Type == unix.XFS_SUPER_MAGIC)
}

// isDelivered reads the last byte and one of each block, because cachestat also counts pages that are still on their way.
// The pages must exist, or these reads would start the kernel's read-ahead.
func (f osFile) isDelivered(off, n int64) bool {
	oneByte, last := [][]byte{{0}}, off+n-1
	for pos := off; pos < last+BlockBytes; pos += BlockBytes {
		if _, err := unix.Preadv2(int(f.Fd()), oneByte, min(pos, last), unix.RWF_NOWAIT); err != nil {
			return false
		}
	}
	return true
}

const withoutMincore = "reads of old records delay live traffic, and fill the page cache"

// mincore sets one byte for each page from a position on. Nothing touches the mapping, so it reads nothing.
func mincore(fd uintptr, pos int64, pages []byte) error {
	size := uintptr(len(pages) * os.Getpagesize())
	mapping, err := unix.MmapPtr(int(fd), pos, nil, size, unix.PROT_NONE, unix.MAP_SHARED)
	if err != nil {
		recordUnexpected("mmap", err, withoutMincore)
		return err
	}
	_, _, errno := unix.Syscall(unix.SYS_MINCORE, uintptr(mapping), size, uintptr(unsafe.Pointer(&pages[0])))
	err = unix.MunmapPtr(mapping, size)
	if errno != 0 {
		recordUnexpected("mincore", errno, withoutMincore)
		return errno
	}
	return err
}

const withoutFadvise = "old records are read slowly, and stay in the page cache"

// adviceBytes limits one call of fadvise, because Linux ignores the part that exceeds one request to the disk.
const adviceBytes = 256 << 10

func (f osFile) StartRead(off, n int64) {
	for pos := off; pos < off+n; pos += adviceBytes {
		err := unix.Fadvise(int(f.Fd()), pos, min(adviceBytes, off+n-pos), unix.FADV_WILLNEED)
		recordUnexpected("fadvise64", err, withoutFadvise)
	}
}

// resolveCached is RESOLVE_CACHED of Linux 5.12.
const resolveCached = 0x20

// openCached opens a file for reading, unless the kernel would have to read its directory or inode.
func openCached(name string) (*os.File, error) {
	fd, err := unix.Openat2(unix.AT_FDCWD, name, &unix.OpenHow{Flags: unix.O_RDONLY | unix.O_CLOEXEC, Resolve: resolveCached})
	switch {
	case err == nil:
		return os.NewFile(uintptr(fd), name), nil
	case errors.Is(err, unix.EAGAIN):
		return nil, ErrNotCached
	}
	f, plainErr := openFile(name, os.O_RDONLY, 0)
	isRefused := plainErr == nil && (err == unix.ENOSYS || err == unix.EPERM)
	if isRefused && kernelIsAtLeast(5, 12) {
		fallback.Record("a fetch may wait for the disk when it opens an old segment",
			os.NewSyscallError("openat2", err),
			"Remove RestrictSUIDSGID from the unit, or allow openat2 in the filter of system calls, and restart")
	}
	return f, plainErr
}
