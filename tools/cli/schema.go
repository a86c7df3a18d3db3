package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/schemas"
	"github.com/gregorbroker/gregor/tools/admin/schema"
	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
)

const recordsAsJSONHelp = `'consume --decode' prints records with a schema as JSON, and 'produce --schema' reads
that JSON. With -o json, the record is in "value" and its schema in "valueSchema".
If a record cannot be decoded, "valueError" gives the reason.

Avro: decimals are exact numbers, dates and timestamps follow RFC 3339, and each byte
is one character. A union with several types besides null is written as {"long": 7}.
produce also accepts the bare value, and fills in defaults.

Protobuf uses its standard mapping with the schema's field names, so 64-bit numbers are
strings. A confluent.type.Decimal is a number, and unknown fields are left out. An Any
of an unknown type is shown as base64, and an invalid Timestamp by its fields; produce
accepts neither.

JSON Schema records are shown unchanged. gregor validates drafts 4 to 2020-12, except
for format, $vocabulary and references to meta-schemas.`

// SchemaCommand returns gregor schema.
func SchemaCommand() *cobra.Command {
	o := new(Options)
	cmd := command.Group("schema", "Manage schemas in the schema registry",
		`  gregor schema register orders-value order.avsc -b broker:9092
  gregor schema list --registry https://registry:8081`,
		newSchemaListCommand(o), newSchemaGetCommand(o), newSchemaRegisterCommand(o), newSchemaCheckCommand(o), newSchemaCompatibilityCommand(o), newSchemaVerifyCommand(o), newSchemaDeleteCommand(o))
	cmd.Long = cmd.Short + ".\n\n" + recordsAsJSONHelp + "\n\n" + otherRegistryHelp
	o.Register(cmd)
	o.RegisterRegistry()
	subjects := Complete(o, func(ctx context.Context, _ *kgo.Client) ([]string, error) {
		r, err := OpenRegistry(ctx, o)
		if err != nil {
			return nil, err
		}
		defer r.Close()
		return r.Subjects(ctx)
	})
	for _, sub := range cmd.Commands() {
		sub.ValidArgsFunction = func(cmd *cobra.Command, args []string, begun string) ([]string, cobra.ShellCompDirective) {
			if len(args) > 0 {
				return nil, cobra.ShellCompDirectiveDefault
			}
			return subjects(cmd, args, begun)
		}
	}
	return cmd
}

// showFromRegistry is like Show for a registry.
func showFromRegistry[T any](cmd *cobra.Command, o *Options, ask func(context.Context, *schema.Registry) ([]T, error), text func(io.Writer, []T) error) error {
	r, err := OpenRegistry(cmd.Context(), o)
	if err != nil {
		return err
	}
	defer r.Close()
	list, err := ask(cmd.Context(), r)
	if err != nil && len(list) == 0 {
		return err
	}
	if o.JSON() {
		text = command.JSON
	}
	return errors.Join(err, text(cmd.OutOrStdout(), list))
}

func asSingleResult[T any](result T, err error) ([]T, error) {
	if err != nil {
		return nil, err
	}
	return []T{result}, nil
}

func schemaArguments(least, most int) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) < least || len(args) > most || len(args) > 0 && args[0] == "" {
			return human.Usage("write gregor schema %s ('gregor schema list' shows the subjects)", cmd.Use)
		}
		return nil
	}
}

func newSchemaListCommand(o *Options) *cobra.Command {
	return &cobra.Command{
		Use: "list [SUBJECT]", Short: "List the subjects with their latest versions, or all versions of one", Args: schemaArguments(0, 1),
		Example: "  gregor schema list -b broker:9092\n  gregor schema list orders-value -o json",
		RunE: func(cmd *cobra.Command, args []string) error {
			return showFromRegistry(cmd, o, func(ctx context.Context, r *schema.Registry) ([]schema.Version, error) { return r.List(ctx, args) }, printSchemaVersions)
		},
	}
}

func printSchemaVersions(out io.Writer, list []schema.Version) error {
	return command.Table(out, func(t io.Writer) {
		fmt.Fprintln(t, "SUBJECT\tVERSION\tID\tTYPE")
		for _, v := range list {
			fmt.Fprintf(t, "%s\t%d\t%d\t%s\n", human.Text(v.Subject), v.Version, v.ID, v.Type)
		}
	})
}

func newSchemaGetCommand(o *Options) *cobra.Command {
	cmd := &cobra.Command{
		Use: "get [SUBJECT]", Short: "Print a schema by subject and version, or by id", Args: schemaArguments(0, 1),
		Example: "  gregor schema get orders-value --version 2 -b broker:9092 > order.avsc\n  gregor schema get --id 7 -o json",
	}
	version := cmd.Flags().String("version", "latest", "`number` of the version")
	idText := cmd.Flags().String("id", "", "`number` or GUID of a schema, as a record has it")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		byID := cmd.Flags().Changed("id")
		if byID == (len(args) > 0) || byID && cmd.Flags().Changed("version") {
			return human.Usage("give either a subject, with or without --version, or --id")
		}
		var id schemas.ID
		number, err := schema.ParseVersion(*version)
		if byID {
			id, err = schema.ParseID(*idText)
		}
		if err != nil {
			return err
		}
		return showFromRegistry(cmd, o, func(ctx context.Context, r *schema.Registry) ([]schema.Version, error) {
			if byID {
				return asSingleResult(r.ByID(ctx, id, ""))
			}
			return asSingleResult(r.Version(ctx, args[0], number))
		}, printSchema)
	}
	return cmd
}

func printSchema(out io.Writer, found []schema.Version) error {
	lines := strings.Split(found[0].Indented(), "\n")
	if file, ok := out.(*os.File); ok && command.IsTerminal(file) {
		for i, line := range lines {
			lines[i] = human.Text(line)
		}
	}
	_, err := io.WriteString(out, strings.Join(lines, "\n"))
	return err
}

const otherRegistryHelp = `For another registry than the cluster's own, write Confluent's keys into your profile:
  schema.registry.url            its addresses, separated by commas
  basic.auth.user.info           USER:PASSWORD
  bearer.auth.token              a token
  basic.auth.credentials.source  SASL_INHERIT sends your login for the cluster
  schema.registry.ssl.*          a trust store and a key store, as ssl.* for the cluster

All users of a console share that password or token. The keys are not used if --registry names a
different address. Without SASL_INHERIT, only the cluster's own registry gets your certificate and
login, and the login only over HTTPS or on the same machine.`
