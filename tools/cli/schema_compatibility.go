package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/gregorbroker/gregor/tools/admin/schema"
	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
)

func newSchemaCompatibilityCommand(o *Options) *cobra.Command {
	cmd := command.Acts(&cobra.Command{
		Use: "compatibility [SUBJECT]", Short: "Print or set the compatibility level of a subject, or the default level", Args: schemaArguments(0, 1),
		Example: "  gregor schema compatibility -b broker:9092\n  gregor schema compatibility orders-value --set FULL_TRANSITIVE",
	})
	text := cmd.Flags().String("set", "", "new `level`: NONE, BACKWARD, FORWARD or FULL, or one of the last three with _TRANSITIVE")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		subject := cmp.Or(args...)
		if !cmd.Flags().Changed("set") {
			return showFromRegistry(cmd, o, func(ctx context.Context, r *schema.Registry) ([]schema.Compatibility, error) {
				return asSingleResult(r.Compatibility(ctx, subject))
			}, printCompatibility)
		}
		level, err := schema.ParseLevel(*text)
		if err != nil {
			return err
		}
		return showFromRegistry(cmd, o, func(ctx context.Context, r *schema.Registry) ([]schema.Compatibility, error) {
			return asSingleResult(r.SetCompatibility(ctx, subject, level, command.DryRun(cmd), func(c schema.Compatibility) error {
				return command.Confirm(cmd, fmt.Sprintf("Set the %s at %s from %s to %s?", c.Scope(), r.Address, c.Previous, c.Level))
			}))
		}, printCompatibility)
	}
	return cmd
}

func printCompatibility(out io.Writer, found []schema.Compatibility) error {
	c := found[0]
	line := c.Level
	if c.Previous != "" {
		line = fmt.Sprintf("%s: %s to %s, was %s", c.Scope(), human.Result(c.DryRun, "set"), c.Level, c.Previous)
	}
	_, err := fmt.Fprintln(out, line)
	return err
}
