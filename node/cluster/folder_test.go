package cluster

import (
	"os"
	"path/filepath"
	"testing"
)

func TestAFolderOpensAfterACrashDuringItsFirstStart(t *testing.T) {
	o := Options{Nodes: 1, LogDirs: 1, Dir: t.TempDir()}
	f, _, err := openFolder(o)
	if err != nil {
		t.Fatal(err)
	}
	// The process ends when it has created the first folder of a node.
	if err := os.Mkdir(filepath.Join(o.Dir, nodeFolder(1)), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := f.lock.Close(); err != nil {
		t.Fatal(err)
	}
	c, err := Start(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	if err := c.Close(); err != nil {
		t.Error(err)
	}
}
