package commands

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/node"
	"github.com/gregorbroker/gregor/tools/chaos/judge"
)

func launchChaos(t *testing.T, args ...string) *rig.Program {
	port, err := node.FreePortRange(3)
	rig.Must(t, err)
	return rig.Launch(t, append([]string{"chaos", "--listen", fmt.Sprint("127.0.0.1:", port)}, args...)...)
}

func TestChaosPassesTheFailureOfItsCommandOn(t *testing.T) {
	t.Parallel()
	junit := filepath.Join(t.TempDir(), "report.xml")
	p := launchChaos(t, "-o", "json", "--junit", junit, "--", "sh", "-c", `echo "at $KAFKA_BOOTSTRAP_SERVERS"; exit 7`)
	p.AwaitExit(7)
	p.AwaitIn(&p.Stderr, "\nat 127.0.0.1:")
	var report judge.Report
	rig.Must(t, json.Unmarshal([]byte(p.Stdout.String()), &report))
	text, err := os.ReadFile(junit)
	rig.Must(t, err)
	if report.CommandStatus != 7 || !strings.Contains(string(text), `<failure message="the command exited with status 7"`) {
		t.Errorf("want status 7 in %+v and in:\n%s", report, text)
	}
}

func TestChaosDoesNotPassAnApplicationThatWritesNothing(t *testing.T) {
	t.Parallel()
	for _, args := range [][]string{{"--", "true"}, {"--for", "100ms", "--", "sleep", "600"}, {"--for", "100ms"}} {
		p := launchChaos(t, args...)
		p.AwaitExit(1)
		p.AwaitIn(&p.Stderr, "inconclusive: the application wrote no record")
	}
}

func TestChaosRequiresReceiptsOnRequest(t *testing.T) {
	t.Parallel()
	p := launchChaos(t, "--require", "faults,receipts", "--", "true")
	p.AwaitExit(1)
	p.AwaitIn(&p.Stderr, "inconclusive: no group has consumed")
}

func TestChaosThatIsCancelledLetsTheChildrenOfAScriptExit(t *testing.T) {
	t.Parallel()
	const child = `trap 'sleep 0.3; echo cleaned; exit' TERM; echo started; while :; do sleep 0.1; done`
	p := launchChaos(t, "--", "sh", "-c", `sh -c "$0"; true`, child)
	p.AwaitIn(&p.Stdout, "started")
	p.Send(syscall.SIGTERM)
	p.AwaitExit(1)
	p.AwaitIn(&p.Stdout, "cleaned")
	p.AwaitIn(&p.Stderr, "the run was cancelled")
}

func TestChaosFeedsAndRestartsItsCommand(t *testing.T) {
	t.Parallel()
	examples := filepath.Join(t.TempDir(), "examples")
	rig.Must(t, os.WriteFile(examples, []byte(`{"key": "ann", "value": "order {{n}}."}`), 0o600))
	// The first start fails before any fault, the second one is killed, and the third one exits.
	const script = `echo >> "$1"; case $(($(wc -l < "$1"))) in
		1) GREGOR_PROFILE=absent "$0" consume orders --follow | head -n 1; exit 7;;
		2) exec "$0" consume orders --follow -b "$KAFKA_BROKERS";; esac`
	p := launchChaos(t, "--restart", "--feed", "orders="+examples, "--feed-input", "json", "--",
		"sh", "-c", script, rig.Binary(t), examples+".starts")
	p.AwaitExit(1)
	p.AwaitIn(&p.Stdout, "order 1.")
	p.AwaitIn(&p.Stdout, "exited with status 7, and was restarted")
	p.AwaitIn(&p.Stderr, "inconclusive: the command exited while records were fed")
}
