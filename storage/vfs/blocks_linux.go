package vfs

import (
	"bytes"
	"fmt"
	"os"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// Linux gives the ranges of fadvise and of a single read pages of 4 KiB. Handling those takes more CPU time than sending
// them. Its read-ahead gets larger folios, but reads an amount that nobody can limit or count. A page fault in a mapping with
// MADV_HUGEPAGE and MADV_RANDOM has neither drawback: it reads exactly one aligned block, in the largest folios that the file
// system has. Nothing else uses the mapping, so no goroutine can wait for the disk in a page fault.

// minBlockBytes is the length from which the end of a file is worth a fault.
const minBlockBytes = 128 << 10

// Load implements File. It works also if the kernel ignores the advice of loadBlock.
func (f osFile) Load(off, n int64) {
	var stat unix.Stat_t
	if unix.Fstat(int(f.Fd()), &stat) != nil {
		return
	}
	n = min(n, stat.Size-off)
	isLastBlock := off+n == stat.Size && minBlockBytes <= n && n < BlockBytes
	isBlock := off%BlockBytes == 0 && (n == BlockBytes || isLastBlock)
	if isBlock && readsExactBlocks(uint64(stat.Dev)) && f.loadBlock(off, n) {
		return
	}
	f.StartRead(off, n)
	// The disk usually delivers the end last, so only the first of these reads waits. The others make a file system with a
	// cache of its own load the range.
	for end := off + n; end > off && f.awaitPage(end-1); {
		end = roundUp(end, readUnit) - readUnit
	}
}

// awaitPage reads one byte, and reports whether that has succeeded.
func (f osFile) awaitPage(pos int64) bool {
	_, err := f.ReadAt(make([]byte, 1), pos)
	return err == nil
}

// loadBlock reports whether the whole block has arrived.
func (f osFile) loadBlock(off, n int64) bool {
	if faultBlock(f.Fd(), off) != nil {
		return false
	}
	// The kernel has marked the first page. A long read of that page would start the read-ahead, and a short one removes the mark.
	return f.awaitPage(off) && f.awaitPage(off+n-1) && f.Cached(off, n) == n
}

// slowFault is the time after which a fault may no longer be repeated.
const slowFault = 100 * time.Millisecond

// faultBlock reads the block at an offset, and waits for its first page.
func faultBlock(fd uintptr, off int64) error {
	// The fault leaves a state in its descriptor with which later reads would continue the read-ahead.
	private, err := unix.Open("/proc/self/fd/"+strconv.Itoa(int(fd)), unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(private)
	page, err := unix.Mmap(private, off, os.Getpagesize(), unix.PROT_READ, unix.MAP_SHARED)
	if err != nil {
		return err
	}
	defer unix.Munmap(page)
	for _, advice := range []int{unix.MADV_HUGEPAGE, unix.MADV_RANDOM} {
		if err := unix.Madvise(page, advice); err != nil {
			return err
		}
	}
	// After a failed read, the kernel repeats the fault while it locks the address space. A disk that needs seconds to report
	// a bad sector would then stop the whole process. So a slow fault loses its access, and its repetition fails at once.
	revoked := make(chan error)
	timer := time.AfterFunc(slowFault, func() { revoked <- unix.Mprotect(page, unix.PROT_NONE) })
	err = unix.Madvise(page, unix.MADV_POPULATE_READ)
	if !timer.Stop() {
		return <-revoked // the pages have usually arrived, and the next read finds out
	}
	return err
}

// exactBlocks maps the number of a device to the result of readsExactBlocks.
var exactBlocks sync.Map

// readsExactBlocks reports whether faultBlock reads one block of a device's file and no more. That needs Linux 5.18, huge pages
// of that size, and a block device whose read-ahead is smaller than a block.
func readsExactBlocks(device uint64) bool {
	if exact, known := exactBlocks.Load(device); known {
		return exact.(bool)
	}
	hugePage, err := readNumber("/sys/kernel/mm/transparent_hugepage/hpage_pmd_size")
	exact := err == nil && hugePage == BlockBytes && kernelIsAtLeast(5, 18)
	if exact {
		var kib int64
		kib, err = readAheadKiB(device)
		exact = err == nil && kib<<10 < BlockBytes
	}
	if !Unavailable(err) {
		exactBlocks.Store(device, exact)
	}
	return exact
}

func readAheadKiB(device uint64) (int64, error) {
	dir := fmt.Sprintf("/sys/dev/block/%d:%d/", unix.Major(device), unix.Minor(device))
	kib, err := readNumber(dir + "queue/read_ahead_kb")
	if os.IsNotExist(err) { // a partition of a disk
		return readNumber(dir + "../queue/read_ahead_kb")
	}
	return kib, err
}

func readNumber(name string) (int64, error) {
	text, err := os.ReadFile(name)
	if err != nil {
		return 0, err
	}
	return strconv.ParseInt(string(bytes.TrimSpace(text)), 10, 64)
}
