package server

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/gregorbroker/gregor/node/format"
	"github.com/gregorbroker/gregor/storage/logdir"
)

// refuseForeignFiles finds the logs that a run as another user has left, usually as root. The node opens a log only when it
// is used, so it would start, and fail later.
//
// Every run writes small files beside the partitions or the metadata log. The partitions are read only if one of these is foreign.
func refuseForeignFiles(dir string, isForeign func(path string) bool) error {
	hasForeignFile := func(dir string) bool {
		entries, _ := os.ReadDir(dir)
		return slices.ContainsFunc(entries, func(e fs.DirEntry) bool {
			return !e.IsDir() && e.Name() != logdir.MetaFile && e.Name() != format.BootstrapFile && isForeign(filepath.Join(dir, e.Name()))
		})
	}
	metadata := filepath.Join(dir, format.MetadataFolder)
	if !hasForeignFile(dir) && !hasForeignFile(metadata) && !isForeign(metadata) {
		return nil
	}
	return fs.WalkDir(os.DirFS(dir), ".", func(name string, e fs.DirEntry, err error) error {
		if err == nil && e.IsDir() && name != "." && !format.IsPartitionFolder(name) { // such as lost+found
			return fs.SkipDir
		}
		if path := filepath.Join(dir, name); err == nil && (e.IsDir() || filepath.Ext(name) == ".log" && filepath.Dir(name) != ".") && isForeign(path) {
			return fmt.Errorf("%s is not writable, perhaps because gregor has run as another user: the user that runs gregor must own %s and everything in it (chown -R)", path, dir)
		}
		return nil
	})
}
