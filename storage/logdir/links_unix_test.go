//go:build unix

package logdir

import (
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/vfs"
)

func TestStartBeforeAMountChangesNothing(t *testing.T) {
	dir, mounted := t.TempDir(), filepath.Join(t.TempDir(), "target")
	healthy := t.TempDir()
	newNode(t, vfs.OS, dir, healthy).s.CloseUnclean()
	n := newNode(t, vfs.OS, dir)
	n.cfg.Sync, n.s.o.Env.Random = true, rand.Int64N
	l := n.log(tp0, id1)
	var synced int64
	for range 2 {
		synced = l.Size()
		n.must(n.append(l))
		n.must(makeDurable(n.dir(dir), l))
	}
	n.s.CloseUnclean()
	folder := filepath.Join(dir, tp0.String())
	n.must(os.Truncate(filepath.Join(folder, "00000000000000000000.log"), synced))
	n.must(os.Rename(folder, mounted+".away"))
	n.must(os.Symlink(mounted, folder))
	if _, err := Open(Options{FS: vfs.OS, Dirs: []string{dir}, Env: &partlog.Env{Clock: n.s.o.Env.Clock}}); !errors.Is(err, ErrOffline) {
		t.Fatal(err)
	}
	s := n.open(dir, healthy)
	s.dirs[0].Journal.Checkpoint(noPause)
	s.CloseUnclean()
	n.must(os.Rename(mounted+".away", mounted))
	n.s = n.open(dir)
	defer n.s.CloseUnclean()
	if end := n.log(tp0, id1).EndOffset(); end != 2 {
		t.Errorf("the log ends at offset %d", end)
	}
}
