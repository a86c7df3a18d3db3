package nodes

import (
	"errors"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/node/cluster"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// walk returns the paths of the files below a folder.
func walk(fsys vfs.FS, dir string) (files []string, err error) {
	entries, err := fsys.ReadDir(dir)
	for _, e := range entries {
		if name := filepath.Join(dir, e.Name); e.IsDir {
			below, failed := walk(fsys, name)
			files, err = append(files, below...), errors.Join(err, failed)
		} else {
			files = append(files, name)
		}
	}
	return files, err
}

// diskCopy has the contents of files by their paths.
type diskCopy map[string][]byte

// copyDisks copies the files of nodes that are down.
func (r *run) copyDisks(nodes ...int) (diskCopy, error) { return r.copyFiles(nodes, 0) }

// copyMetadata copies the metadata directories of nodes that are down, or have no controller to fetch from.
func (r *run) copyMetadata(nodes []int) (diskCopy, error) {
	return r.copyFiles(nodes, cluster.MetadataDir)
}

func (r *run) copyFiles(nodes []int, logDir int) (c diskCopy, err error) {
	c = diskCopy{}
	for _, id := range nodes {
		err = errors.Join(err, r.cluster.WithFiles(cluster.Disk{Node: id, LogDir: logDir}, func(fsys vfs.FS, dir string) error {
			files, err := walk(fsys, dir)
			for i := 0; i < len(files) && err == nil; i++ {
				if c[files[i]], err = vfs.ReadFile(fsys, files[i], 1<<30); errors.Is(err, fs.ErrNotExist) { // a running node has renamed it
					delete(c, files[i])
					err = nil
				}
			}
			return err
		}))
	}
	return c, err
}

// editDisk changes the files of a node that is down, so that the change survives a power cut.
func (r *run) editDisk(d cluster.Disk, edit func(fsys vfs.FS, dir string) error) error {
	return r.cluster.WithFiles(d, func(fsys vfs.FS, dir string) error {
		if err := edit(fsys, dir); err != nil {
			return err
		}
		v, err := fsys.OpenVolume(dir)
		if errors.Is(err, errors.ErrUnsupported) {
			return syncTree(fsys, dir)
		}
		if err != nil {
			return err
		}
		return errors.Join(v.Sync(), v.Close())
	})
}

// syncTree makes a folder durable on a disk of macOS or Windows.
func syncTree(fsys vfs.FS, dir string) error {
	entries, err := fsys.ReadDir(dir)
	for _, e := range entries {
		syncEntry := vfs.SyncFile
		if e.IsDir {
			syncEntry = syncTree
		}
		err = errors.Join(err, syncEntry(fsys, dir+"/"+e.Name))
	}
	return errors.Join(err, fsys.SyncDir(dir))
}

// putBack returns a function that replaces the files of a disk by their copies. Files in memory are like a snapshot of a disk,
// from which the guide says to delete gregor-remote-compared.
func (r *run) putBack(c diskCopy) func(cluster.Disk) error {
	return func(d cluster.Disk) error {
		return r.editDisk(d, func(fsys vfs.FS, dir string) error {
			entries, err := fsys.ReadDir(dir)
			for _, e := range entries {
				err = errors.Join(err, fsys.RemoveAll(filepath.Join(dir, e.Name)))
			}
			for name, data := range c {
				if strings.HasPrefix(name, dir+string(filepath.Separator)) && filepath.Base(name) != "gregor-remote-compared" {
					err = errors.Join(err, writeFile(fsys, name, data))
				}
			}
			return err
		})
	}
}

func writeFile(fsys vfs.FS, name string, data []byte) error {
	if err := fsys.MkdirAll(filepath.Dir(name)); err != nil {
		return err
	}
	f, err := fsys.OpenFile(name, os.O_RDWR|os.O_CREATE)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(data, 0)
	return errors.Join(err, f.Close())
}

// removeFiles returns a function that removes what an operator removes to make space or to fix an error.
func (r *run) removeFiles(rnd *rand.Rand) func(cluster.Disk) error {
	return r.removeMatches(rnd, pick(rnd, "*-[0-9]*", "*/*", "*/*.log", "*/0*", "*/*index", "*/*.snapshot", "*checkpoint", "*/*checkpoint"), pick(rnd, 0.05, 0.5, 1))
}

// removeMatches treats the pattern as a shell does: hidden files stay unless their folder is removed. The probes stay too, because
// they have no other replica.
func (r *run) removeMatches(rnd *rand.Rand, pattern string, chance float64) func(cluster.Disk) error {
	return func(d cluster.Disk) error {
		r.say("%v: %s is removed with the chance %v", d, pattern, chance)
		return r.editDisk(d, func(fsys vfs.FS, dir string) error {
			files, err := walk(fsys, dir)
			var matches []string
			for _, file := range files {
				for _, name := range []string{file, filepath.Dir(file)} {
					if ok, _ := filepath.Match(filepath.Join(dir, pattern), name); ok && filepath.Base(name)[0] != '.' && !strings.Contains(name, probesTopic) {
						matches = append(matches, name)
					}
				}
			}
			for _, name := range slices.Compact(matches) {
				if rnd.Float64() < chance {
					r.logs.note("removed " + strings.TrimPrefix(name, dir))
					err = errors.Join(err, fsys.RemoveAll(name))
				}
			}
			return err
		})
	}
}
