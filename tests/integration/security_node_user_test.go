//go:build synctests

package integration

import (
	"path/filepath"
	"testing"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tools/cli"
)

func TestNewUserCannotHaveTheNameOfTheNodes(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		p := startWithBilling(t)
		password := filepath.Join(p.Folder, "clients/billing/password")
		wantAdminFailure(p, "The nodes log in as node", cli.UserCommand(), "create", "node", "--password-file", password)
		p.AwaitOutput("created", cli.UserCommand, "create", "node2", "--password-file", password)
	})
}

func TestRestoreGoesOnAfterAUserWithTheNameOfTheNodes(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		old := startBackedUp(t, t.TempDir(), securedWith("node", "shop"))
		old.run("backup --execute", 0, ``)
		p := startWithBilling(t)
		wantAdminFailure(p, "all are restored except user node", cli.RestoreCommand(), "--from", old.folder, "--execute")
		p.AwaitOutput("shop", cli.UserCommand, "list")
	})
}
