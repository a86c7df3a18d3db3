package console

import (
	"github.com/spf13/cobra"

	"github.com/gregorbroker/gregor/tools/cli"
	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/cli/produce"
	"github.com/gregorbroker/gregor/tools/console/access"
	"github.com/gregorbroker/gregor/tools/console/groups"
	"github.com/gregorbroker/gregor/tools/console/operations"
	"github.com/gregorbroker/gregor/tools/console/overview"
	"github.com/gregorbroker/gregor/tools/console/records"
	"github.com/gregorbroker/gregor/tools/console/registry"
	"github.com/gregorbroker/gregor/tools/console/topics"
	"github.com/gregorbroker/gregor/tools/console/web"
	"github.com/gregorbroker/gregor/tools/human"
)

// newSite returns a site with all pages.
func newSite(settings web.Settings) *web.Site {
	settings.Commands = commands
	site := web.NewSite(settings)
	for _, add := range []func(*web.Site){overview.Add, topics.Add, records.Add, registry.Add, groups.Add, operations.Add, access.Add} {
		add(site)
	}
	return site
}

// commands returns the commands that actions run.
func commands() *cobra.Command {
	root := &cobra.Command{Use: "gregor", SilenceErrors: true, SilenceUsage: true}
	root.SetFlagErrorFunc(func(_ *cobra.Command, err error) error { return human.AsUsage(err) })
	root.AddCommand(cli.TopicCommand(), cli.ConfigCommand(), produce.Command(), cli.GroupCommand(), cli.ShareCommand(), cli.TxnCommand(),
		cli.ClusterCommand(), cli.LogDirCommand(), cli.UserCommand(), cli.ACLCommand(), cli.QuotaCommand())
	command.ReadNumbersAsShown(root)
	return root
}
