package cli

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/gregorbroker/gregor/tools/admin/schema"
	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
)

func newSchemaDeleteCommand(o *Options) *cobra.Command {
	cmd := command.Acts(&cobra.Command{
		Use: "delete SUBJECT", Short: "Delete a subject, or one of its versions", Args: schemaArguments(1, 1),
		Long: `The ids of deleted versions stay readable, so their records can still be decoded, unless --permanent is given.
After a permanent deletion, only the same schema or an import gets that id again.`,
		Example: "  gregor schema delete orders-value --version 3 -b broker:9092\n  gregor schema delete test-value --permanent --execute",
	})
	version := cmd.Flags().String("version", "", "delete only the version with this `number`, or latest")
	permanent := cmd.Flags().Bool("permanent", false, "also remove the schemas; records with their ids can then no longer be decoded")
	cmd.RunE = func(cmd *cobra.Command, args []string) (err error) {
		d := &schema.Deletion{Subject: args[0], Permanent: *permanent, DryRun: command.DryRun(cmd)}
		if cmd.Flags().Changed("version") {
			if d.Only, err = schema.ParseVersion(*version); err != nil || *version == "" {
				return human.Usage("--version %q: write a number of 1 or more, or latest", *version)
			}
		}
		return showFromRegistry(cmd, o, func(ctx context.Context, r *schema.Registry) ([]*schema.Deletion, error) {
			return asSingleResult(d, d.Run(ctx, r, func() error {
				fmt.Fprintln(cmd.ErrOrStderr(), "Registry at", r.Address)
				if d.Permanent {
					return command.Require(cmd, fmt.Sprintf("Delete %s permanently? Their records can then no longer be decoded.", d.Target()))
				}
				return command.Confirm(cmd, fmt.Sprintf("Delete %s?", d.Target()))
			}))
		},
			func(out io.Writer, _ []*schema.Deletion) error {
				_, err := fmt.Fprintf(out, "%s: %s %s%s\n", human.Text(d.Subject), d.VersionsText(), human.Result(d.DryRun, "deleted"), d.Manner())
				return err
			})
	}
	return cmd
}
