package scripts

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/tools/admin/group"
)

func TestNamesAreEscapedOnATerminal(t *testing.T) {
	const name = "g\x1b[31m\nforged"
	for terminal, want := range map[bool]string{true: `g\x1b[31m\nforged`, false: name} {
		var out, stderr bytes.Buffer
		c := &call{arguments: &arguments{}, out: &out, err: &stderr, terminal: terminal}
		printMembers(c, &group.Report{Group: name, State: "Empty", Members: []group.Member{{ID: name, Client: name}}})
		printDeletions(c, "consumer", map[string]error{name: nil})
		c.table([][]string{{name}})
		c.printLines([]string{name})
		if got := strings.Count(out.String(), want); got != 6 || strings.Contains(stderr.String(), "\x1b") {
			t.Errorf("terminal %t: %q is %d times in the output, want 6:\n%q\n%q", terminal, want, got, &out, &stderr)
		}
	}
}

type fullDisk struct{}

func (fullDisk) Write([]byte) (int, error) { return 0, errors.New("no space left") }

func TestLostOutputFailsTheScript(t *testing.T) {
	var stderr bytes.Buffer
	if code := features.do(t.Context(), []string{"version-mapping"}, Offline{}, nil, fullDisk{}, &stderr); code != 1 || stderr.String() != "no space left\n" {
		t.Errorf("exit code %d: %s", code, &stderr)
	}
}

func TestMissingOptionIsRefusedByName(t *testing.T) {
	for _, option := range []string{"--key-decoder-class=org.example.Mine", "--value-decoder-class=org.example.Mine"} {
		var out, stderr bytes.Buffer
		name, _, _ := strings.Cut(option, "=")
		if code := dumpLog.do(t.Context(), []string{"--files", "0.log", option}, Offline{}, nil, &out, &stderr); code != 1 || out.Len() > 0 || !strings.Contains(stderr.String(), name) {
			t.Errorf("%s: exit code %d: %s%s", option, code, &out, &stderr)
		}
	}
}
