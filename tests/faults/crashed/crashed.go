// Package crashed runs gregor check for the simulations.
package crashed

import (
	"errors"
	"fmt"
	"strings"

	"github.com/gregorbroker/gregor/storage/check"
	"github.com/gregorbroker/gregor/storage/logdir"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// Check returns an error if gregor check would call the directory of a crashed node damaged.
func Check(fsys vfs.FS, dir string) error {
	var found []error
	_, err := check.Dirs(fsys, []string{dir}, check.Options{}, func(f check.Finding) {
		if !f.Repairable && !f.SetAside && !reportsUnflushedRecords(f) {
			found = append(found, fmt.Errorf("gregor check after a crash: %v", f))
		}
	})
	return errors.Join(append(found, err)...)
}

// reportsUnflushedRecords is true if a checkpoint or the list of segments shows that the log was longer, which a power
// cut explains. The checkpoint of recovery points names only flushed records.
func reportsUnflushedRecords(f check.Finding) bool {
	return strings.HasPrefix(f.Problem, "the segments from offset") || strings.HasSuffix(f.Problem, "records are missing") &&
		(strings.HasSuffix(f.Path, logdir.StartFile) || strings.HasSuffix(f.Path, logdir.ReplicationFile))
}
