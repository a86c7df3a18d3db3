package vfs

import (
	"errors"
	"maps"
	"math/rand/v2"
	"os"
	"testing"
)

func TestCrashUndoesChangesSinceTheWriteBack(t *testing.T) {
	m, rnd := NewMem(), rand.New(rand.NewPCG(1, 1))
	expect := func(when string, want map[string]string) {
		t.Helper()
		disk, got := m.CrashClone(0, rnd), map[string]string{}
		for _, name := range []string{"cut", "old", "new", "removed"} {
			if data, err := ReadFile(disk, "/"+name, BlockSize); err == nil {
				got[name] = string(data)
			}
		}
		if !maps.Equal(got, want) {
			t.Errorf("%s, a power cut leaves %v, not %v", when, got, want)
		}
	}
	put(t, m, "/cut", []byte("head, old tail"), false)
	put(t, m, "/old", []byte("a"), false)
	put(t, m, "/removed", []byte("b"), false)
	m.WriteBack(0, rnd)
	expect("before any writeback", nil)

	m.WriteBack(1, rnd)
	f, err := m.OpenFile("/cut", os.O_RDWR)
	if err != nil {
		t.Fatal(err)
	}
	truncated := f.Truncate(4)
	_, appended := f.WriteAt([]byte(", new"), 4)
	if err := errors.Join(truncated, appended, f.Close(), m.Rename("/old", "/new"), m.Remove("/removed")); err != nil {
		t.Fatal(err)
	}
	expect("after unsynced changes", map[string]string{"cut": "head, old tail", "old": "a", "removed": "b"})

	m.WriteBack(1, rnd)
	expect("after their writeback", map[string]string{"cut": "head, new", "new": "a"})
}
