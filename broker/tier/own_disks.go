package tier

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/storage/deletion"
	"github.com/gregorbroker/gregor/storage/privatefile"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// A backup of all nodes is consistent in itself, so only the store shows that it is old. But a broker that merely restarts must
// not wait for the store. The two differ in that the files of a backup are copies.

// comparedFile, in each log directory, has its own vfs.Identity once no replica of the directory can be shorter than the store.
// Each start replaces it, so a backup that overwrites the file in place is noticed too.
const comparedFile = privatefile.RemoteCompared

var errCopiedDisks = errors.New("the log directories are new or a copy, so leaders need the store " +
	"(to serve without it, and perhaps use its offsets again, empty the file " + comparedFile + " in each and restart)")

// disks is what this broker knows about the origin of its log directories. mu guards the fields.
type disks struct {
	*env
	own    bool // all have the comparedFile that this broker has written, or it has compared all its replicas since
	copied bool // one had a copy of that file at the start
}

// check reads the files at the start.
func (d *disks) check() {
	all, copied := true, false
	for _, dir := range d.o.Dirs() {
		own, err := d.isOwn(filepath.Join(dir, comparedFile))
		isCopy := !own && err == nil
		all = all && own
		copied = copied || isCopy
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.copied = copied
	if all {
		d.claim()
	}
}

func (d *disks) isOwn(name string) (bool, error) {
	text, err := vfs.ReadFile(d.o.FS, name, 4<<10)
	if err != nil {
		return false, err
	}
	f, err := d.o.FS.OpenFile(name, os.O_RDONLY)
	if err != nil {
		return false, err
	}
	defer f.Close()
	return len(text) == 0 || string(text) == vfs.Identity(f), nil
}

// claim must be called with mu.
func (d *disks) claim() {
	d.own = true
	d.spawn(func() {
		for _, dir := range d.o.Dirs() {
			if err := d.writeCompared(dir); err != nil {
				d.o.Logger.Warn("After the next start, the leaders of tiered topics may wait for the remote store", zap.Error(err))
			}
		}
	})
}

func (d *disks) writeCompared(dir string) error {
	name := filepath.Join(dir, comparedFile)
	_ = deletion.Remove(d.o.FS, name+".tmp", deletion.NoRecords) // a crash may have left it; the next call reports any other failure
	f, err := d.o.FS.OpenFile(name+".tmp", os.O_RDWR|os.O_CREATE|os.O_EXCL)
	if err != nil {
		return err
	}
	_, err = f.WriteAt([]byte(vfs.Identity(f)), 0)
	if err = cmp.Or(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	return cmp.Or(d.o.FS.Rename(name+".tmp", name), d.o.FS.SyncDir(dir))
}
