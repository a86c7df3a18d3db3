package console

import (
	"github.com/spf13/cobra"

	"github.com/gregorbroker/gregor/tools/cli/acl"
	"github.com/gregorbroker/gregor/tools/cli/cluster"
	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/cli/config"
	"github.com/gregorbroker/gregor/tools/cli/group"
	"github.com/gregorbroker/gregor/tools/cli/produce"
	"github.com/gregorbroker/gregor/tools/cli/quota"
	"github.com/gregorbroker/gregor/tools/cli/share"
	"github.com/gregorbroker/gregor/tools/cli/topic"
	"github.com/gregorbroker/gregor/tools/cli/txn"
	"github.com/gregorbroker/gregor/tools/cli/user"
	"github.com/gregorbroker/gregor/tools/console/access"
	"github.com/gregorbroker/gregor/tools/console/groups"
	"github.com/gregorbroker/gregor/tools/console/operations"
	"github.com/gregorbroker/gregor/tools/console/overview"
	"github.com/gregorbroker/gregor/tools/console/records"
	"github.com/gregorbroker/gregor/tools/console/schemas"
	"github.com/gregorbroker/gregor/tools/console/topics"
	"github.com/gregorbroker/gregor/tools/console/web"
	"github.com/gregorbroker/gregor/tools/human"
)

// newSite returns a site with all pages.
func newSite(settings web.Settings) *web.Site {
	settings.Commands = commands
	site := web.NewSite(settings)
	for _, add := range []func(*web.Site){overview.Add, topics.Add, records.Add, schemas.Add, groups.Add, operations.Add, access.Add} {
		add(site)
	}
	return site
}

// commands returns the commands that actions run.
func commands() *cobra.Command {
	root := &cobra.Command{Use: "gregor", SilenceErrors: true, SilenceUsage: true}
	root.SetFlagErrorFunc(func(_ *cobra.Command, err error) error { return human.AsUsage(err) })
	root.AddCommand(topic.Command(), config.Command(), produce.Command(), group.Command(), share.Command(), txn.Command(),
		cluster.Command(), user.Command(), acl.Command(), quota.Command())
	command.ReadNumbersAsShown(root)
	return root
}
