package main

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/gregorbroker/gregor/tests/rig/faultproxy"
	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
)

// someArguments are tried until a command accepts one of them.
var someArguments = []string{"", "1", "1 2", "1 --to 1", "1 2 --to 1", "a=1", "topic t", "topic t a=b", "topic t a", "User:a read --topic t", "--source 127.0.0.1:1"}

// Every command that connects says in one line that the port is wrong, and every command refuses what it does not know.
func TestEveryCommandReportsMistakes(t *testing.T) {
	t.Parallel()
	proxy := faultproxy.Start(t, "")
	proxy.Refuse(1)
	address := proxy.Addr(1)
	execute := func(words ...string) error {
		root := newRootCommand()
		command.AddCobraCommands(root)
		root.SetArgs(words)
		root.SetOut(io.Discard)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		return root.ExecuteContext(ctx)
	}
	isUsage := func(err error) bool { return errors.As(err, new(human.UsageError)) }
	schemaFile := filepath.Join(t.TempDir(), "order.avsc")
	if err := os.WriteFile(schemaFile, []byte(`"string"`), 0o600); err != nil {
		t.Fatal(err)
	}
	connected := 0
	var walk func(*cobra.Command)
	walk = func(cmd *cobra.Command) {
		path := strings.Fields(cmd.CommandPath())[1:]
		with := func(more ...string) []string { return slices.Concat(path, more) }
		for _, sub := range cmd.Commands() {
			walk(sub)
		}
		if err := execute(with("--bogus")...); !isUsage(err) {
			t.Errorf("gregor %s --bogus: %v, want a usage error", path, err)
		}
		if cmd.HasSubCommands() && cmd.Name() != "backup" { // its arguments are topics
			if err := execute(with("bogus", "-b", address)...); !isUsage(err) || !strings.Contains(err.Error(), "bogus") {
				t.Errorf("gregor %s bogus: %v, want a usage error", path, err)
			}
			return
		}
		if cmd.Flag("bootstrap-server") == nil || cmd.Name() == "doctor" || cmd.Name() == "wait" { // doctor prints findings, and wait goes on trying
			return
		}
		var err error
		for _, args := range someArguments {
			if err = execute(with(append(strings.Fields(args), "-b", address, "-p", "")...)...); !isUsage(err) {
				break
			}
		}
		if path[0] == "schema" && errors.Is(err, os.ErrNotExist) { // the command reads its file before it connects
			err = execute(with("orders-value", schemaFile, "-b", address, "-p", "")...)
		}
		if path[0] == "apply" { // likewise
			err = execute(with(os.DevNull, "-b", address, "-p", "")...)
		}
		if isUsage(err) {
			t.Logf("gregor %s accepts none of the arguments: %v", path, err)
			return
		}
		if connected++; err == nil || strings.Contains(err.Error(), "\n") || !strings.Contains(err.Error(), "correct the port") {
			t.Errorf("gregor %s with a wrong port: %v", path, err)
		}
	}
	if walk(newRootCommand()); connected < 30 {
		t.Errorf("only %d commands have tried to connect", connected)
	}
}

func TestNamesOfScripts(t *testing.T) {
	for name, want := range map[string]bool{"kafka-x": true, "connect-standalone.sh": true, "gregor-1.2": false, "kafka-gregor": false, "broker": false} {
		if isScriptName(name) != want {
			t.Errorf("isScriptName(%s) is not %v", name, want)
		}
	}
}
