package format

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/gregorbroker/gregor/node/config"
	"github.com/gregorbroker/gregor/storage/logdir"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// RequireLogDirs returns an error if a node would begin to store data in Kafka's default directory, which the operating
// system may empty. A node that has its data there already passes, also when its start script formats it again.
func RequireLogDirs(fsys vfs.FS, n *config.Node) error {
	if !n.UsesDefaultDir {
		return nil
	}
	if _, err := logdir.ReadMeta(fsys, n.LogDirs[0]); !errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return fmt.Errorf("log.dirs is not set, and the default %s is a temporary directory: set log.dirs to a directory that survives a reboot", n.LogDirs[0])
}
