package vfs

import "unsafe"

// Direct may be added to the flag of OpenFile, for a file that is synced after each write and not read. Its writes must cover
// whole blocks of BlockSize, from an AlignedBuffer. On Linux they bypass the page cache, and are durable when they return.
const Direct = 1 << 29

// AlignedBuffer returns an empty buffer with a capacity of at least n bytes, whose address is a multiple of BlockSize.
func AlignedBuffer(n int) []byte {
	b := make([]byte, n+BlockSize)
	skip := -uintptr(unsafe.Pointer(unsafe.SliceData(b))) % BlockSize
	return b[skip:skip]
}
