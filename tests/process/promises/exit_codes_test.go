package promises

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/gregorbroker/gregor/tests/rig/node"
	"github.com/gregorbroker/gregor/tests/rig/recorded"
)

// exitCases are command lines. The words in capitals are replaced, and the exit code is recorded.
var exitCases = []string{
	"gregor version", "gregor help", "gregor no-such-command", "gregor --no-such-flag", "gregor version -o yaml",
	"gregor server", "gregor server MISSING", "gregor server CONFIG --override node.id=x",
	"gregor format -c CONFIG", "gregor format -c CONFIG -t CLUSTER", "gregor format -c CONFIG -t CLUSTER --ignore-formatted",
	"gregor check", "gregor check INTACT", "gregor check DAMAGED", "gregor check MISSING",
	"gregor dump", "gregor dump INTACT", "gregor dump DAMAGED", "gregor dump MISSING",
	"gregor audit verify AUDIT", "gregor audit verify CONFIG", "gregor audit verify MISSING",
	"gregor doctor -b BROKER", "gregor doctor -b NEEDS-LOGIN",
	"gregor topic describe segments -b BROKER", "gregor topic describe no-such-topic -b BROKER", "gregor topic describe -b BROKER",
	"gregor topic create segments -b BROKER", "gregor group describe no-such-group -b BROKER", "gregor config set topic segments retention.ms=x -b BROKER",
	"kafka-topics.sh --version", "kafka-topics.sh --help", "kafka-topics.sh --no-such-option", "kafka-topics.sh --bootstrap-server BROKER --list",
	"kafka-topics.sh --bootstrap-server BROKER --create --topic segments", "kafka-topics.sh --bootstrap-server BROKER --create --topic segments --if-not-exists",
}

func (c *cluster) testExitCodes(t *testing.T) {
	dir := t.TempDir()
	programs := map[string]string{"gregor": program(t), "kafka-topics.sh": filepath.Join(dir, "kafka-topics.sh")}
	check(t, os.Symlink(programs["gregor"], programs["kafka-topics.sh"]))
	words := strings.NewReplacer("MISSING", filepath.Join(dir, "missing"), "CONFIG", c.broker.Config(), "CLUSTER", node.ClusterID,
		"INTACT", filepath.Join(unpack(t, recordings(t)[0]), "data"), "DAMAGED", damagedFolder(t), "AUDIT", filepath.Join(c.controller.Dir(), "audit.log"),
		"BROKER", c.broker.Addr(), "NEEDS-LOGIN", c.logins)
	var offered []string
	for _, line := range exitCases {
		args := strings.Fields(line)
		for i := range args {
			args[i] = words.Replace(args[i])
		}
		out, code := outcome(t, programs[args[0]], args[1:]...)
		t.Logf("%s: %.1000s", line, out)
		offered = append(offered, fmt.Sprintf("%s: %d", line, code))
	}
	code, err := c.broker.Term(time.Minute)
	check(t, err)
	recorded.List(t, "exit-codes.txt", append(offered, fmt.Sprint("gregor server, after SIGTERM: ", code)))
}
