package check

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"io/fs"
	"math/rand/v2"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/logdir"
	"github.com/gregorbroker/gregor/storage/logdir/retired"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/privatefile"
	"github.com/gregorbroker/gregor/storage/vfs"
	"github.com/gregorbroker/gregor/tests/rig/testseed"
)

// forge changes a byte of a producer snapshot and corrects the checksum.
func forge(d disk, name string, pos int) {
	d.edit(name, func(b []byte) []byte {
		b[pos] ^= 1
		binary.BigEndian.PutUint32(b[2:], crc32.Checksum(b[6:], crc32.MakeTable(crc32.Castagnoli)))
		return b
	})
}

// secondDir adds a second directory of the same node.
func (d disk) secondDir(m logdir.MetaProperties) {
	d.t.Helper()
	d.must(d.MkdirAll("/e"))
	d.must(logdir.WriteMeta(d, "/e", m))
}

func metaOf(t *testing.T, d disk) logdir.MetaProperties {
	t.Helper()
	m, err := logdir.ReadMeta(d, "/d")
	d.must(err)
	m.DirectoryID = ids.DirectoryID{77}
	return m
}

func TestSeveralFolders(t *testing.T) {
	for name, c := range map[string]struct {
		plant   func(d disk, m logdir.MetaProperties)
		problem string
	}{
		"nothing":         {func(d disk, m logdir.MetaProperties) { d.secondDir(m) }, ""},
		"another cluster": {func(d disk, m logdir.MetaProperties) { m.ClusterID = "x"; d.secondDir(m) }, "/e/meta.properties:2: cluster.id is x"},
		"another node":    {func(d disk, m logdir.MetaProperties) { m.NodeID = 9; d.secondDir(m) }, "node.id is 9"},
		"the same id": {func(d disk, m logdir.MetaProperties) {
			first, _ := logdir.ReadMeta(d, "/d")
			m.DirectoryID = first.DirectoryID
			d.secondDir(m)
		}, "has the same directory.id"},
		"a reserved id":     {func(d disk, m logdir.MetaProperties) { m.DirectoryID = ids.DirectoryID{15: 1}; d.secondDir(m) }, "is reserved"},
		"a partition twice": {func(d disk, m logdir.MetaProperties) { d.secondDir(m); d.must(d.MkdirAll("/e/log-none-0")) }, "/e/log-none-0: the partition lies in /d too"},
		"a copy being made": {func(d disk, m logdir.MetaProperties) {
			d.secondDir(m)
			d.must(d.MkdirAll("/e/log-none-0." + strings.Repeat("a", 32) + "-future"))
		}, ""},
	} {
		d := kafkas(t)
		c.plant(d, metaOf(t, d))
		list := d.found("/d", "/e")
		if (len(list) > 0) != (c.problem != "") || len(list) > 0 && !strings.Contains(list[0].String(), c.problem) {
			t.Errorf("%s: %v", name, list)
		}
	}
}

// A kill during the probe of a disk leaves its file.
func TestProbeIsNoStrayFile(t *testing.T) {
	d := kafkas(t)
	d.write("/d/"+privatefile.Probe, []byte{0})
	d.write("/d/"+privatefile.MetadataProbe, []byte{0})
	if list := d.found("/d"); len(list) > 0 {
		t.Fatal(list)
	}
}

func TestKillDuringATruncationDamagesNothing(t *testing.T) {
	d := kafkas(t)
	d.must(d.Remove("/d/" + logdir.CleanFile))
	config, env := partlog.DefaultConfig(), &partlog.Env{Clock: func() int64 { return 0 }, Random: func(int64) int64 { return 0 }}
	l, err := partlog.Open(partlog.Options{FS: d, Dir: "/d/new-0", TP: ids.TopicPartition{Topic: "new"}, Config: &config, Env: env})
	d.must(err)
	for range 2 {
		b := batch.NewBuilder(batch.Options{})
		b.Append(0, nil, nil, nil)
		data, err := b.Bytes()
		d.must(err)
		_, err = l.AppendAsLeader(data, 0, partlog.Client, 0, &partlog.Sender{})
		d.must(err)
	}
	d.must(l.TruncateTo(1))
	list := d.found("/d")
	if !l.TruncationUnsynced() || slices.ContainsFunc(list, func(f Finding) bool { return !f.Repairable }) {
		t.Fatal(list)
	}
}

// A power cut may tear any segment after the recovery point, not only the last one.
func TestOnlyFlushedSegmentsCanBeDamaged(t *testing.T) {
	for recoveryPoint, wantDamage := range map[string]bool{"0": false, "60": true} {
		d := ours(t)
		d.must(d.Remove("/d/.kafka_cleanshutdown"))
		d.write("/d/recovery-point-offset-checkpoint", []byte("0\n1\nt 0 "+recoveryPoint+"\n"))
		d.write("/d/replication-offset-checkpoint", []byte("0\n0\n"))
		d.flip("/d/t-0/00000000000000000000.log", 1000)
		list := d.found("/d")
		isDamage := func(f Finding) bool { return !f.Repairable && strings.HasSuffix(f.Path, ".log") }
		if len(list) == 0 || slices.ContainsFunc(list, isDamage) != wantDamage {
			t.Errorf("with the recovery point %s: %v", recoveryPoint, list)
		}
	}
}

func TestInUse(t *testing.T) {
	d := kafkas(t)
	lock, err := d.Lock("/d/" + logdir.LockFile)
	d.must(err)
	if _, err := Dirs(d, []string{"/d"}, Options{}, func(Finding) {}); !errors.Is(err, ErrInUse) {
		t.Fatal(err)
	}
	d.must(lock.Close())
	if list := d.found("/d"); len(list) > 0 {
		t.Fatal(list)
	}
}

// unlockable is a file system whose Lock fails with an error other than ErrLocked.
type unlockable struct {
	vfs.FS
	err error
}

func (u unlockable) Lock(name string) (io.Closer, error) {
	return nil, &fs.PathError{Op: "open", Path: name, Err: u.err}
}

// A directory on a read-only file system is checked without a lock. If this user has no permission to
// open the lock file, the directory is not checked, because a server of another user may be using it.
func TestFolderThatCannotBeLocked(t *testing.T) {
	d := kafkas(t)
	if lock, err := d.Lock("/d/" + logdir.LockFile); err != nil { // a server would also create the lock file
		t.Fatal(err)
	} else {
		d.must(lock.Close())
	}
	for cause, want := range map[error]error{syscall.EROFS: nil, syscall.EACCES: ErrLockUnknown, syscall.EIO: syscall.EIO} {
		if _, err := Dirs(unlockable{d, cause}, []string{"/d"}, Options{}, func(Finding) {}); !errors.Is(err, want) {
			t.Errorf("%v: %v, want %v", cause, err, want)
		}
	}
}

// TestSetAside: problems of an incomplete copy are repairable. No start repairs a stray.
func TestSetAside(t *testing.T) {
	d := kafkas(t)
	for _, state := range []string{retired.FutureSuffix, retired.StraySuffix} {
		dir := "/d/log-none-0." + strings.Repeat("b", 32) + state
		d.must(d.MkdirAll(dir))
		d.write(dir+"/00000000000000000000.log", d.read(noneLog)[:100])
	}
	d.write("/d/log-none-0."+strings.Repeat("b", 32)+retired.StraySuffix+"/00000000000000000000.from-byte-100.cut", d.read(noneLog)[100:])
	list := d.found("/d")
	if len(list) < 4 {
		t.Fatal(list)
	}
	for _, f := range list {
		if stray := strings.Contains(f.Path, retired.StraySuffix); f.Repairable == stray || f.SetAside != stray || stray && strings.Contains(f.String(), "repaired") {
			t.Error(f)
		}
	}
}

// TestNeverFails damages random bytes. The check must end, and must report a damaged
// log.
func TestNeverFails(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 1))
	files := allFiles(t, kafkas(t), "/d")
	for range testseed.Count(150) {
		d := kafkas(t)
		name := files[rnd.IntN(len(files))]
		n := len(d.read(name))
		if n == 0 || strings.HasSuffix(name, ".deleted") {
			continue
		}
		pos := rnd.IntN(n)
		d.edit(name, func(b []byte) []byte { b[pos] ^= byte(1 + rnd.IntN(255)); return b })
		list := d.found("/d")
		// covered is true if the check must find the damage. Text files have no checksum. In a log, only a
		// wrong base offset of the last batch can look valid.
		covered := strings.HasSuffix(name, ".snapshot") || strings.HasSuffix(name, ".txnindex") || strings.HasSuffix(name, ".log") && !inLastBase(d.read(name), pos)
		if covered && len(list) == 0 {
			t.Errorf("%s byte %d: not found", name, pos)
		}
	}
}

// inLastBase reports whether a byte belongs to the base offset of a log's last batch.
func inLastBase(log []byte, pos int) bool {
	last := 0
	for at := 0; at+12 <= len(log); {
		size := 12 + int(int32(binary.BigEndian.Uint32(log[at+8:])))
		if size < 61 || at+size > len(log) {
			return false // the damaged byte is in the length of this batch
		}
		last, at = at, at+size
	}
	return pos >= last && pos < last+8
}

// FuzzCheck: the check ends for any contents of a partition's files.
func FuzzCheck(f *testing.F) {
	names := []string{"00000000000000000000.log", "00000000000000000000.index", "00000000000000000000.timeindex", "00000000000000000000.txnindex",
		"leader-epoch-checkpoint", "partition.metadata", "00000000000000000079.snapshot"}
	whole := kafkas(f)
	for i, name := range names {
		b := whole.read("/d/log-txn-0/" + name)
		f.Add(uint8(i), b[:min(len(b), 2000)])
	}
	f.Add(uint8(7), whole.read("/d/meta.properties"))
	f.Add(uint8(8), whole.read("/d/__cluster_metadata-0/quorum-state"))
	f.Add(uint8(9), whole.read("/d/bootstrap.checkpoint"))
	contents := map[string][]byte{}
	for _, name := range names {
		contents[name] = whole.read("/d/log-txn-0/" + name)
	}
	f.Fuzz(func(t *testing.T, which uint8, b []byte) {
		d := disk{vfs.NewMem(), t}
		for _, dir := range []string{"/d/log-txn-0", "/d/__cluster_metadata-0"} {
			d.must(d.MkdirAll(dir))
		}
		for i, name := range names {
			if i != int(which) {
				d.write("/d/log-txn-0/"+name, contents[name])
			} else {
				d.write("/d/log-txn-0/"+name, b)
			}
		}
		switch which {
		case 7:
			d.write("/d/meta.properties", b)
		case 8:
			d.write("/d/__cluster_metadata-0/quorum-state", b)
		case 9:
			d.write("/d/bootstrap.checkpoint", b)
		}
		d.found("/d")
	})
}
