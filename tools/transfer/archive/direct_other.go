//go:build !linux

package archive

import (
	"github.com/gregorbroker/gregor/storage/vfs"
)

func bypassCache(f vfs.File) vfs.File { return f }
