//go:build unix

package server

import "golang.org/x/sys/unix"

// isForeign reports whether the permissions of a file keep this process from writing to it.
func isForeign(path string) bool { return unix.Access(path, unix.W_OK) == unix.EACCES }
