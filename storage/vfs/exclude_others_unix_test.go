//go:build unix

package vfs

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

func expectMode(t *testing.T, name string, want fs.FileMode) {
	t.Helper()
	info, err := os.Stat(name)
	if err != nil {
		t.Fatal(err)
	}
	if got := info.Mode() &^ fs.ModeDir; got != want {
		t.Errorf("%s has the mode %v, want %v", name, got, want)
	}
}

func TestExcludeOthers(t *testing.T) {
	for _, c := range []struct {
		before, dir, entry fs.FileMode
		changes            bool
	}{
		{0o755, 0o750, 0o644, true},
		{0o775, 0o770, 0o644, true},
		{0o777, 0o777, 0o640, true},
		{0o750, 0o750, 0o644, false},
		{0o777 | fs.ModeSticky, 0o777 | fs.ModeSticky, 0o640, true},
	} {
		dir, outside := t.TempDir(), filepath.Join(t.TempDir(), "file")
		entry := filepath.Join(dir, "meta.properties")
		err := errors.Join(os.WriteFile(entry, nil, 0o600), os.Chmod(entry, 0o644), os.WriteFile(outside, nil, 0o600),
			os.Chmod(outside, 0o644), os.Symlink(outside, filepath.Join(dir, "link")), os.Chmod(dir, c.before))
		if err != nil {
			t.Fatal(err)
		}
		for _, want := range []bool{c.changes, false} {
			if changed, err := ExcludeOthers(dir); err != nil || changed != want {
				t.Errorf("%v: changed is %v, want %v; error %v", c.before, changed, want, err)
			}
		}
		expectMode(t, dir, c.dir)
		expectMode(t, entry, c.entry)
		expectMode(t, outside, 0o644)
	}
}
