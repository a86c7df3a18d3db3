// Package tempdir chooses the temporary folder for tests that expect doctor to find nothing.
package tempdir

import (
	"fmt"
	"os"

	"github.com/gregorbroker/gregor/storage/vfs"
)

const (
	inMemory = "/dev/shm"
	// writtenBytes is the space that builds and tests may take while one package runs.
	writtenBytes = 4e9
)

// AvoidFullDisk sets TMPDIR to a folder in memory if doctor may report its disk as nearly full. TestMain calls it.
//
// It does not suit tests of memory limits or of slow writes: such files count as a node's memory, and no write blocks.
func AvoidFullDisk() {
	if hasRoom(os.TempDir()) {
		return
	}
	if !hasRoom(inMemory) || os.Setenv("TMPDIR", inMemory) != nil {
		fmt.Fprintf(os.Stderr, "The disk of %s is nearly full, so tests that run doctor may fail: free some space, or set TMPDIR.\n", os.TempDir())
	}
}

// hasRoom uses the limits of the finding disk-nearly-full.
func hasRoom(dir string) bool {
	free, total, err := vfs.OS.Space(dir)
	return err == nil && free-writtenBytes >= min(total/20, 20e9)
}
