package promises

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/gregorbroker/gregor/tests/rig/node"
)

// exitCases are command lines with their exit codes. The words in capitals are replaced.
var exitCases = []struct {
	line string
	code int
}{
	{"gregor version", 0},
	{"gregor help", 0},
	{"gregor no-such-command", 2},
	{"gregor --no-such-flag", 2},
	{"gregor version -o yaml", 2},
	{"gregor server", 2},
	{"gregor server MISSING", 1},
	{"gregor server CONFIG --override node.id=x", 1},
	{"gregor format -c CONFIG", 2},
	{"gregor format -c CONFIG -t CLUSTER", 1},
	{"gregor format -c CONFIG -t CLUSTER --ignore-formatted", 0},
	{"gregor check", 2},
	{"gregor check INTACT", 0},
	{"gregor check DAMAGED", 1},
	{"gregor check MISSING", 2},
	{"gregor dump", 2},
	{"gregor dump INTACT", 0},
	{"gregor dump DAMAGED", 1},
	{"gregor dump MISSING", 1},
	{"gregor audit verify AUDIT", 0},
	{"gregor audit verify CONFIG", 1},
	{"gregor audit verify MISSING", 1},
	{"gregor doctor -b BROKER", 0},
	{"gregor doctor -b NEEDS-LOGIN", 1},
	{"gregor topic describe segments -b BROKER", 0},
	{"gregor topic describe no-such-topic -b BROKER", 1},
	{"gregor topic describe -b BROKER", 2},
	{"gregor topic create segments -b BROKER", 1},
	{"gregor group describe no-such-group -b BROKER", 1},
	{"gregor config set topic segments retention.ms=x -b BROKER", 1},
	{"kafka-topics.sh --version", 0},
	{"kafka-topics.sh --help", 1},
	{"kafka-topics.sh --no-such-option", 1},
	{"kafka-topics.sh --bootstrap-server BROKER --list", 0},
	{"kafka-topics.sh --bootstrap-server BROKER --create --topic segments", 1},
	{"kafka-topics.sh --bootstrap-server BROKER --create --topic segments --if-not-exists", 0},
}

func (c *cluster) testExitCodes(t *testing.T) {
	dir := t.TempDir()
	programs := map[string]string{"gregor": program(t), "kafka-topics.sh": filepath.Join(dir, "kafka-topics.sh")}
	check(t, os.Symlink(programs["gregor"], programs["kafka-topics.sh"]))
	words := strings.NewReplacer("MISSING", filepath.Join(dir, "missing"), "CONFIG", c.broker.Config(), "CLUSTER", node.ClusterID,
		"INTACT", filepath.Join(unpack(t, recordings(t)[0]), "data"), "DAMAGED", damagedFolder(t), "AUDIT", filepath.Join(c.controller.Dir(), "audit.log"),
		"BROKER", c.broker.Addr(), "NEEDS-LOGIN", c.logins)
	for _, want := range exitCases {
		args := strings.Fields(want.line)
		for i := range args {
			args[i] = words.Replace(args[i])
		}
		if out, code := outcome(t, programs[args[0]], args[1:]...); code != want.code {
			t.Errorf("%s exits with status %d, want %d: %.1000s", want.line, code, want.code, out)
		}
	}
	if code, err := c.broker.Term(time.Minute); code != 0 || err != nil {
		t.Errorf("after SIGTERM, the server exits with status %d: %v", code, err)
	}
}
