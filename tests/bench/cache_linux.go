package main

import (
	"os"

	"golang.org/x/sys/unix"
)

// dropCache writes a file's changed pages to the disk and removes all its pages from
// the page cache.
func dropCache(f *os.File) error {
	if err := f.Sync(); err != nil {
		return err
	}
	return unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED)
}

// startWriteback starts to write the changed pages before a position to the disk.
func startWriteback(f *os.File, end int64) error {
	return unix.SyncFileRange(int(f.Fd()), 0, end, unix.SYNC_FILE_RANGE_WRITE)
}

// isCached reports whether a byte of a file is in the page cache, without reading it. It needs Linux 6.5.
func isCached(f *os.File, position int64) (bool, error) {
	var pages unix.Cachestat_t
	err := unix.Cachestat(uint(f.Fd()), &unix.CachestatRange{Off: uint64(position), Len: 1}, &pages, 0)
	return pages.Cache > 0, os.NewSyscallError("cachestat of Linux 6.5", err)
}
