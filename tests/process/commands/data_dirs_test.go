package commands

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/storage/vfs"
	"github.com/gregorbroker/gregor/tests/rig"
)

// If a directory cannot be used, the node prints one line with the reason and a remedy.
func TestFoldersThatCannotBeUsed(t *testing.T) {
	t.Parallel()
	file := rig.Formatted(t)
	data := filepath.Join(filepath.Dir(file), "data")
	refused := func(want string, overrides ...string) {
		t.Helper()
		args := []string{"server", file}
		for _, o := range overrides {
			args = append(args, "--override", o)
		}
		if said := rig.Launch(t, args...).AwaitExit(1); !strings.Contains(said, want) || strings.Count(said, "\n") != 1 {
			t.Errorf("with %v it said %q, want one line with %q", overrides, said, want)
		}
	}
	refused("--ignore-formatted", "log.dirs="+data+","+data+"2")
	refused("run gregor format", "log.dirs="+data+"2")
	refused("belongs to node 1, but node.id is 2: correct node.id", "node.id=2")

	lock, err := vfs.OS.Lock(filepath.Join(data, ".lock"))
	if err != nil {
		t.Fatal(err)
	}
	defer lock.Close()
	locked := data + " is locked by another process: stop the server"
	refused(locked)
	refused(locked, "process.roles=controller", "listeners=CONTROLLER://127.0.0.1:0")
}
