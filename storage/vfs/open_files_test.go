package vfs

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func eachDisk(t *testing.T, test func(t *testing.T, fsys FS, dir string)) {
	t.Run("os", func(t *testing.T) { test(t, OS, t.TempDir()) })
	for _, r := range []Rules{Ext4, APFS, NTFS} {
		t.Run(string(r), func(t *testing.T) { test(t, NewMem().WithRules(r), "/d") })
	}
}

func TestOpenFileOutlivesItsNames(t *testing.T) {
	eachDisk(t, func(t *testing.T, fsys FS, dir string) {
		must(t, fsys.MkdirAll(dir+"/a"))
		put(t, fsys, dir+"/a/0.log", []byte("old"), false)
		f, err := fsys.OpenFile(dir+"/a/0.log", os.O_RDWR)
		must(t, err)
		defer f.Close()
		after := func(err error) {
			t.Helper()
			must(t, err)
			b := make([]byte, 3)
			if _, err := f.ReadAt(b, 0); err != nil || string(b) != "old" {
				t.Fatalf("read %q, %v", b, err)
			}
			must(t, f.Sync())
		}
		after(fsys.Rename(dir+"/a/0.log", dir+"/a/0.log.deleted"))
		put(t, fsys, dir+"/a/0.log", []byte("new"), false)
		after(fsys.Rename(dir+"/a", dir+"/b"))
		after(fsys.Rename(dir+"/b/0.log", dir+"/b/0.log.deleted")) // a second compaction
		second, err := fsys.OpenFile(dir+"/b/0.log.deleted", os.O_RDONLY)
		must(t, err)
		defer second.Close()
		after(fsys.Remove(dir + "/b/0.log.deleted"))
		if list, err := fsys.ReadDir(dir + "/b"); len(list) > 0 || err != nil {
			t.Fatal(list, err)
		}
		put(t, fsys, dir+"/b/0.log.deleted", []byte("the name is free"), false)
	})
}

func TestListingLeavesOutDesktopEntries(t *testing.T) {
	eachDisk(t, func(t *testing.T, fsys FS, dir string) {
		for _, name := range []string{"._topic-0", ".fseventsd", "$Recycle.Bin"} {
			must(t, fsys.MkdirAll(dir+"/"+name))
		}
		for _, name := range []string{".DS_Store", "._0.log", "Thumbs.db", "Desktop.ini", ".lock"} {
			put(t, fsys, dir+"/"+name, []byte("x"), false)
		}
		list, err := fsys.ReadDir(dir)
		if want := []Entry{{"._topic-0", true}, {".lock", false}}; err != nil || !slices.Equal(list, want) {
			t.Errorf("got %v, %v; want %v", list, err, want)
		}
	})
}

func TestReleasedLockCanBeTakenAgain(t *testing.T) {
	name := t.TempDir() + "/.lock"
	for range 2 {
		lock, err := OS.Lock(name)
		must(t, err)
		must(t, lock.Close())
	}
}

func TestSystemAcceptsNamesOfDevices(t *testing.T) {
	dir := t.TempDir() + "/con.events-0"
	must(t, TryReservedName(OS, dir))
	must(t, OS.MkdirAll(dir))
	put(t, OS, dir+"/0.log", []byte("x"), true)
	must(t, OS.SyncDir(dir))
	must(t, OS.Rename(dir, dir+"-delete"))
	if list, err := OS.ReadDir(dir + "-delete"); len(list) != 1 {
		t.Fatal(list, err)
	}
	must(t, OS.RemoveAll(dir+"-delete"))
	if _, err := OS.Stat(dir + "-delete"); !errors.Is(err, fs.ErrNotExist) {
		t.Fatal(err)
	}
}

func TestRules(t *testing.T) {
	for _, r := range []Rules{Ext4, APFS, NTFS} {
		m := bareMem{NewMem().WithRules(r)}
		must(t, m.MkdirAll("/d"))
		put(t, m, "/d/open", nil, false)
		put(t, m, "/d/other", nil, false)
		_, err := m.OpenFile("/d/open", os.O_RDONLY)
		must(t, err)
		if IgnoresCase(m, "/d", "open") != (r != Ext4) {
			t.Errorf("%s has the wrong rule for the case of names", r)
		}
		for i, err := range []error{
			m.MkdirAll("/Com1.events-0"), m.MkdirAll("/a."), m.Rename("/d/other", "/d/open"), m.Rename("/d", "/e"),
		} {
			if (err != nil) != (r == NTFS) {
				t.Errorf("%s, operation %d: %v", r, i, err)
			}
		}
	}
}

func TestHeldFileIsAwaited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := NewMem().WithRules(NTFS)
		put(t, m, "/a", nil, false)
		hold := func(name string, d time.Duration) {
			release, err := m.Hold(name)
			must(t, err)
			time.AfterFunc(d, release)
		}
		hold("/a", time.Second)
		must(t, m.Rename("/a", "/b"))
		hold("/b", time.Minute)
		if err := m.Remove("/b"); !errors.Is(err, ErrBusy) {
			t.Fatal(err)
		}
		must(t, AwaitRelease(func() error { return m.Remove("/b") }))
	})
}

func TestAppendedFileCanBeRotated(t *testing.T) {
	name := t.TempDir() + "/audit"
	put(t, OS, name, []byte("a"), false)
	f, err := OpenForAppend(name)
	must(t, err)
	defer f.Close()
	must(t, os.Rename(name, name+".1"))
	_, err = f.WriteString("b")
	must(t, errors.Join(err, f.Sync()))
	if b, err := ReadFile(OS, name+".1", 9); string(b) != "ab" {
		t.Errorf("read %q, %v", b, err)
	}
}

// A scanner takes a file in the moment in which it is closed for the rename of its folder.
func TestHeldFileIsOpenedAgainLater(t *testing.T) {
	for _, removed := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			disk := NewFaulty(bareMem{NewMem().WithRules(NTFS)})
			fsys := KeepMovable(disk)
			must(t, fsys.MkdirAll("/a"))
			put(t, fsys, "/a/log", []byte("old"), false)
			f, err := fsys.OpenFile("/a/log", os.O_RDWR)
			must(t, err)
			disk.Set(Fault{Op: OpOpen, Err: ErrBusy})
			must(t, fsys.Rename("/a", "/b"))
			if _, err := f.WriteAt([]byte("new"), 0); !NotOpened(err) {
				t.Fatal(err)
			}
			must(t, fsys.Rename("/b", "/c"))
			disk.Set()
			if removed {
				must(t, fsys.Remove("/c/log"))
			}
			b := make([]byte, 3)
			if _, err := f.ReadAt(b, 0); string(b) != "old" {
				t.Fatalf("read %q, %v", b, err)
			}
		})
	}
}

type beforeRename struct {
	FS
	call func()
}

func (b *beforeRename) Rename(from, to string) error {
	b.call()
	return b.FS.Rename(from, to)
}

func TestRenameDoesNotDelayOtherFolders(t *testing.T) {
	disk := &beforeRename{FS: bareMem{NewMem().WithRules(NTFS)}}
	fsys := KeepMovable(disk)
	must(t, errors.Join(fsys.MkdirAll("/t-1"), fsys.MkdirAll("/t-10")))
	disk.call = func() { put(t, fsys, "/t-10/log", nil, false) }
	must(t, fsys.Rename("/t-1", "/t-1-delete"))
}

func TestWritesSurviveRenamesOfTheirFolder(t *testing.T) {
	const writers, rounds = 4, 200
	fsys := KeepMovable(bareMem{NewMem().WithRules(NTFS)})
	must(t, fsys.MkdirAll("/0"))
	var writing sync.WaitGroup
	for i := range writers {
		f, err := fsys.OpenFile(fmt.Sprint("/0/", i), os.O_RDWR|os.O_CREATE)
		must(t, err)
		writing.Go(func() {
			defer f.Close()
			for at := range int64(rounds) {
				if _, err := f.WriteAt([]byte{1}, at); err != nil {
					t.Error(err)
				}
			}
		})
	}
	for i := range rounds {
		must(t, fsys.Rename(fmt.Sprint("/", i), fmt.Sprint("/", i+1)))
	}
	writing.Wait()
	for i := range writers {
		b, err := ReadFile(fsys, fmt.Sprintf("/%d/%d", rounds, i), rounds)
		if len(b) != rounds || slices.Contains(b, 0) {
			t.Errorf("file %d has %v, %v", i, b, err)
		}
	}
	if index := fsys.(*openFiles).index; len(index.paths)+len(index.within) > 0 {
		t.Errorf("closed files are still listed: %v", index.within)
	}
}
