//go:build !linux

package vfs

import "os"

// Only Linux is asked about its page cache. Elsewhere all files count as cached, and their readers wait for the disk.

func (osFile) Cached(_, n int64) int64 { return n }

func (osFile) IsResident(int64, int64) bool { return false }

func (osFile) StartRead(int64, int64) {}

func (osFile) Load(int64, int64) {}

func openCached(name string) (*os.File, error) { return openFile(name, os.O_RDONLY, 0) }
