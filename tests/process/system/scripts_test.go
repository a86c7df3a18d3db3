package system

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// TestScriptAddsAController: gregor, called by the name kafka-metadata-quorum.sh, makes a controller a
// voter. It connects to controllers only.
func TestScriptAddsAController(t *testing.T) {
	t.Parallel()
	program, err := node.Build()
	if err != nil {
		t.Fatal(err)
	}
	script := filepath.Join(t.TempDir(), "kafka-metadata-quorum.sh")
	if err := os.Symlink(program, script); err != nil {
		t.Fatal(err)
	}
	first := rig.StartAt(t, node.Place{ID: 100, Roles: "controller"}, rig.QuickElections)
	joins := rig.StartAt(t, node.Place{ID: 101, Roles: "controller", Controller: first, Joins: true}, rig.QuickElections)
	said := ""
	run := func(args ...string) error {
		out, err := exec.Command(script, append([]string{"--bootstrap-controller", first.Controller()}, args...)...).CombinedOutput()
		said = string(out)
		return err
	}
	defer func() { t.Log(said) }()
	// The quorum refuses the controller until it has the whole log. If a response is lost, the next call
	// finds that the controller is a voter.
	rig.Until(t, "the new voter", func() bool {
		return run("--command-config", joins.Config(), "add-controller") == nil || strings.Contains(said, "is already part of the set of voters")
	})
	rig.Until(t, "both voters in the status", func() bool {
		return run("describe", "--status") == nil && strings.Contains(said, `CurrentVoters:          [{"id": 100, `) && strings.Contains(said, `{"id": 101, `)
	})
}
