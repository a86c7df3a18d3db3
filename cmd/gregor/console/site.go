package console

import (
	"github.com/spf13/cobra"

	"github.com/gregorbroker/gregor/cmd/gregor/client/acl"
	"github.com/gregorbroker/gregor/cmd/gregor/client/cluster"
	"github.com/gregorbroker/gregor/cmd/gregor/client/config"
	"github.com/gregorbroker/gregor/cmd/gregor/client/group"
	"github.com/gregorbroker/gregor/cmd/gregor/client/produce"
	"github.com/gregorbroker/gregor/cmd/gregor/client/quota"
	"github.com/gregorbroker/gregor/cmd/gregor/client/share"
	"github.com/gregorbroker/gregor/cmd/gregor/client/topic"
	"github.com/gregorbroker/gregor/cmd/gregor/client/txn"
	"github.com/gregorbroker/gregor/cmd/gregor/client/user"
	"github.com/gregorbroker/gregor/cmd/gregor/command"
	"github.com/gregorbroker/gregor/cmd/gregor/console/access"
	"github.com/gregorbroker/gregor/cmd/gregor/console/groups"
	"github.com/gregorbroker/gregor/cmd/gregor/console/operations"
	"github.com/gregorbroker/gregor/cmd/gregor/console/overview"
	"github.com/gregorbroker/gregor/cmd/gregor/console/records"
	"github.com/gregorbroker/gregor/cmd/gregor/console/schemas"
	"github.com/gregorbroker/gregor/cmd/gregor/console/topics"
	"github.com/gregorbroker/gregor/cmd/gregor/console/web"
	"github.com/gregorbroker/gregor/cmd/gregor/human"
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
