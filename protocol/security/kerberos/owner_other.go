//go:build !unix

package kerberos

import "io/fs"

// isOwn cannot compare owners, because this system has no user ids.
func isOwn(fs.FileInfo) bool { return true }
