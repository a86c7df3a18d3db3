package node

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/gregorbroker/gregor/storage/logdir"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// The errors come from the operating system. They are wrapped as in a running node.
func TestErrorsOfTheSystemNameTheFix(t *testing.T) {
	for cause, want := range map[error]string{
		syscall.EACCES: "open /d/.lock: permission denied: the user that runs gregor must own",
		syscall.EROFS:  "open /d/.lock: read-only file system: mount it",
		syscall.EMFILE: "open /d/.lock: too many open files: raise the number of files",
		syscall.ENOSPC: "open /d/.lock: no space left on device: free some space",
		syscall.EIO:    "the log directory is offline: /d is in use by another process: open /d/.lock: input/output error",
	} {
		err := directoryError("/d", fmt.Errorf("%w: /d is in use by another process: %w", logdir.ErrOffline, &fs.PathError{Op: "open", Path: "/d/.lock", Err: cause}))
		if !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%v: %q, want %q…", cause, err, want)
		}
	}
	if os.Getuid() == 0 {
		return // root can read every file
	}
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "meta.properties"), nil, 0); err != nil {
		t.Fatal(err)
	}
	if _, err := logdir.ReadMeta(vfs.OS, dir); !strings.Contains(directoryError(dir, err).Error(), "must own the directory") {
		t.Error(directoryError(dir, err))
	}
}
