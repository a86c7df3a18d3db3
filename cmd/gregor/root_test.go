package main

import (
	"bytes"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/gregorbroker/gregor/tools/human"
)

// The help of every command has an example.
func TestEveryCommandHasAnExample(t *testing.T) {
	t.Parallel()
	var look func(*cobra.Command)
	look = func(cmd *cobra.Command) {
		if !strings.Contains(cmd.Example, "gregor") {
			t.Errorf("%s --help has no example", cmd.CommandPath())
		}
		for _, sub := range cmd.Commands() {
			look(sub)
		}
	}
	look(newRootCommand())
}

// An invalid command line ends with exit code 2.
func TestMistakesOnTheCommandLine(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{
		"servr server.properties": "did you mean server?",
		"group lst":               "did you mean list?",
		"group list payments":     "payments",
		"version -o yaml":         "write text or json",
		"group list -o yaml":      "write text or json",
		"check -o yaml /nowhere":  "write text or json",
		"format -c f -t 5L6g3nShT-eMCtK--X86sw --standalone --no-initial-controllers":                           "use one of",
		"format -c f -t 5L6g3nShT-eMCtK--X86sw --standalone --initial-controllers 1@a:1:5L6g3nShT-eMCtK--X86sw": "use one of",
		"format -c f -t 5L6g3nShT-eMCtK--X86sw --no-initial-controllers -I 1@a:1:5L6g3nShT-eMCtK--X86sw":        "use one of",
		"format -c f": "-t CLUSTER_ID",
		"server":      "name one configuration file",
		"--bogus":     "unknown flag",
	} {
		cmd := newRootCommand()
		cmd.SetArgs(strings.Fields(line))
		cmd.SetOut(&bytes.Buffer{})
		err := cmd.Execute()
		if _, usage := err.(human.UsageError); !usage || !strings.Contains(err.Error(), want) {
			t.Errorf("gregor %s: %v, want a mistake of usage with %q", line, err, want)
		}
		if code := run(strings.Fields(line)); code != 2 {
			t.Errorf("gregor %s ended with %d", line, code)
		}
	}
}
