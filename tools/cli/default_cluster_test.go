package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/gregorbroker/gregor/tools/cli/command"
)

func TestOnlyArgumentsLeadAwayFromATemporaryCluster(t *testing.T) {
	must := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	dir := t.TempDir()
	t.Chdir(dir)
	for _, name := range []string{"HOME", "XDG_CONFIG_HOME", "AppData"} {
		t.Setenv(name, dir)
	}
	t.Setenv("GREGOR_PROFILE", "prod")
	t.Setenv(command.RunConfigVariable, "run")
	for name, text := range map[string]string{
		profileFile("prod"): "bootstrap.servers=prod:1\nclient.id=prod",
		"run":               "bootstrap.servers=run:1\nclient.id=run",
		"login":             "client.id=login",
	} {
		must(os.MkdirAll(filepath.Dir(name), 0o700))
		must(os.WriteFile(name, []byte(text), 0o600))
	}
	for args, want := range map[string]string{
		"":                       "run:1 run",
		"--command-config login": "run:1 login",
		"-p prod":                "prod:1 prod",
		"-b other:1":             "other:1 ",
	} {
		var o Options
		o.Register(new(cobra.Command))
		must(o.cmd.ParseFlags(strings.Fields(args)))
		_, err := o.Dialer()
		must(err)
		id, err := o.Property("client.id")
		must(err)
		if got := o.Brokers[0] + " " + id; got != want {
			t.Errorf("%q: got the broker and client id %q, want %q", args, got, want)
		}
	}
}
