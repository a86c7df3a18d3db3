// Package crashed runs gregor check for the simulations.
package crashed

import (
	"errors"
	"fmt"

	"github.com/gregorbroker/gregor/storage/check"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// Check returns an error if gregor check would call the directory of a crashed node damaged.
func Check(fsys vfs.FS, dir string) error {
	var found []error
	_, err := check.Dirs(fsys, []string{dir}, check.Options{}, func(f check.Finding) {
		if !f.Repairable && !f.SetAside {
			found = append(found, fmt.Errorf("gregor check after a crash: %v", f))
		}
	})
	return errors.Join(append(found, err)...)
}
