package main

import (
	"io"
	"strings"
	"sync"
	"testing"

	"github.com/spf13/cobra"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tools/cli"
)

// slowTypist is a standard input that calls a function before it returns the password.
type slowTypist struct {
	io.Reader
	meanwhile func()
}

func (s slowTypist) Read(p []byte) (int, error) {
	s.meanwhile()
	return s.Reader.Read(p)
}

func TestUserCommandsKnowTheStateOfTheCluster(t *testing.T) {
	t.Parallel()
	c := rig.StartOnSockets(t, rig.Options{Properties: map[string]string{"listener.name.client.sasl.enabled.mechanisms": "SCRAM-SHA-512"}})
	run := func(line string, meanwhile func(), want string) {
		var out strings.Builder
		root := &cobra.Command{Use: "gregor", SilenceUsage: true}
		root.AddCommand(cli.UserCommand(), cli.QuotaCommand())
		root.SetArgs(append(strings.Fields(line), "-b", c.Addr(1)))
		root.SetIn(slowTypist{strings.NewReader("secret"), sync.OnceFunc(meanwhile)})
		root.SetOut(&out)
		root.SetErr(&out)
		_ = root.ExecuteContext(t.Context()) // it prints the error
		if got := strings.Join(strings.Fields(out.String()), " "); !strings.Contains(got, want) {
			t.Errorf("gregor %s lacks %q:\n%s", line, want, &out)
		}
	}
	nothing := func() {}
	run("user create ann --mechanism SCRAM-SHA-256", nothing, "no listener offers SCRAM-SHA-256: add the mechanism SCRAM-SHA-512")
	run("user create ann", func() { run("user create ann", nothing, "ann: created") }, "it exists")
	run("user set-password ann", func() { run("user delete ann", nothing, "ann: deleted") }, "there is no such user")

	const table = "USER CLIENT ID IP QUOTA LIMIT ann - - producer_byte_rate 1 MB/s"
	run("quota set --user ann producer_byte_rate=1MB", nothing, "1 quota set")
	run("user create ann --dry-run", nothing, "the new user gets these ACLs and quotas, which exist for its name: "+table)
	run("user create ann", nothing, table+" ann: created")
	run("user delete ann", nothing, "apply to a new user with this name: "+table+" ann: deleted")
}
