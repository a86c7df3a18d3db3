//go:build unix

package kerberos

import (
	"fmt"
	"io"
	"os"
	"syscall"
)

// readOwnFile returns the content of a regular file that belongs to the user of this process. Ticket caches are
// usually in /tmp, where another user could create one, and so choose the principal of this process.
func readOwnFile(path string) ([]byte, error) {
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0) // without the flag, a pipe would block
	if err != nil {
		return nil, err
	}
	defer f.Close()
	info, err := f.Stat() // of the open file, because the path may name another file by now
	if err != nil {
		return nil, err
	}
	if owner := int(info.Sys().(*syscall.Stat_t).Uid); owner != os.Geteuid() {
		return nil, fmt.Errorf("%s belongs to user %d, but must belong to user %d", path, owner, os.Geteuid())
	}
	if !info.Mode().IsRegular() || info.Size() > maxFileBytes {
		return nil, fmt.Errorf("%s is not a regular file of at most %d bytes", path, maxFileBytes)
	}
	return io.ReadAll(io.LimitReader(f, maxFileBytes))
}
