package cli

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tools/admin/quota"
	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
)

// QuotaCommand returns gregor quota.
func QuotaCommand() *cobra.Command {
	var o Options
	cmd := command.Group("quota", "Manage quotas for users, client ids and IP addresses",
		`  gregor quota set --user alice producer_byte_rate=10MiB -b broker:9092
  gregor quota list`,
		withQuotaEntity(&o, listQuotas, &cobra.Command{
			Use: "list", Short: "List quotas, optionally for one user, client id or address", Args: command.NoArgs,
			Long: `Lists the quotas that are set. Without DESCRIBE_CONFIGS on the cluster, it lists those that apply
to your user and address, including defaults, but none that a more specific one overrides. A quota
of a client id is listed if your user has just used that id, or if you name it with --client-id.
Apache Kafka always requires the permission.`,
			Example: "  gregor quota list --user alice -b broker:9092 -o json",
		}),
		withQuotaEntity(&o, setQuotas, command.Acts(&cobra.Command{
			Use: "set KEY=VALUE...", Short: "Set quotas", Args: command.Named("write what to set: gregor quota set --user alice producer_byte_rate=10MiB"),
			Long: `Sets quotas of a user, a client id, both together, or an address. A default applies to each one
that has no quota of its own. Each broker enforces the whole quota. The keys:
  producer_byte_rate        bytes per second that are written, such as 10MiB or 500kB
  consumer_byte_rate        bytes per second that are read
  request_percentage        time for requests, in percent of one thread
  controller_mutation_rate  partitions per second that are created or deleted
  connection_creation_rate  new connections per second; only for addresses

request_percentage pauses a connection for at most 1 s, so it cannot hold back many connections
with slow requests. Give such producers a producer_byte_rate far below their rate per broker. That
quota counts compressed bytes, and its pauses have no such limit. A pause that has begun runs to
its end, even if you remove the quota.

An application that reconnects all the time needs connection_creation_rate. That quota also
refuses other clients and brokers at the same address, for example behind NAT.

No quota slows down a consumer that commits asynchronously, as Python's commit(message) does. Its
commits pile up in the client and delay its heartbeats, until it loses its partitions.`,
			Example: `  gregor quota set --user alice producer_byte_rate=10MiB consumer_byte_rate=50MiB -b broker:9092
  gregor quota set --user alice --default-client-id request_percentage=50%
  gregor quota set --default-ip connection_creation_rate=20`,
		})),
		withQuotaEntity(&o, unsetQuotas, command.Acts(&cobra.Command{
			Use: "unset [KEY...]", Short: "Remove some or all quotas from a user, client id or address",
			Example: "  gregor quota unset --user alice producer_byte_rate -b broker:9092",
		})))
	o.Register(cmd)
	return cmd
}

// withQuotaEntity adds the flags that choose an entity to a command.
func withQuotaEntity(o *Options, run func(*cobra.Command, *Options, quota.Entity, []string) error, cmd *cobra.Command) *cobra.Command {
	f := cmd.Flags()
	f.String("user", "", "`name` of a user, without User:")
	f.String("client-id", "", "a client `id`")
	f.String("ip", "", "an `address` from which clients connect")
	f.Bool("default-user", false, "the default for users")
	f.Bool("default-client-id", false, "the default for client ids")
	f.Bool("default-ip", false, "the default for addresses")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		e := quota.Entity{}
		for _, kind := range quota.EntityTypes {
			name, isDefault := f.Lookup(kind).Value.String(), f.Lookup("default-"+kind).Value.String() == "true"
			switch {
			case f.Changed(kind) && (isDefault || name == ""):
				return human.Usage("give either --%s with a name, or --default-%[1]s", kind)
			case f.Changed(kind):
				e[kind] = &name
			case isDefault:
				e[kind] = nil
			}
		}
		if _, ok := e["ip"]; ok && len(e) > 1 {
			return human.Usage("a quota for an address cannot name a user or a client id")
		}
		if len(e) == 0 && cmd.Name() != "list" {
			return human.Usage("say whose quota it is, with --user, --client-id, --ip or one of their defaults, such as --default-user")
		}
		if err := CheckUserName(cmd.Context(), f.Lookup("user").Value.String(), cmd.Name() == "set"); err != nil {
			return err
		}
		return run(cmd, o, e, args)
	}
	return cmd
}

func listQuotas(cmd *cobra.Command, o *Options, e quota.Entity, _ []string) error {
	return Show(cmd, o, func(ctx context.Context, cl *kgo.Client) ([]quota.Quota, error) {
		list, isOwn, err := quota.DescribeVisible(ctx, cl, e)
		if isOwn {
			fmt.Fprintln(cmd.ErrOrStderr(), "Note: these are only the quotas that apply to you. All quotas need DESCRIBE_CONFIGS on the cluster.")
		}
		return list, err
	}, printQuotas)
}

func setQuotas(cmd *cobra.Command, o *Options, e quota.Entity, pairs []string) error {
	var quotas []quota.Quota
	for _, pair := range pairs {
		q, err := e.Parse(pair)
		if err != nil {
			return err
		}
		if slices.ContainsFunc(quotas, func(other quota.Quota) bool { return other.Key == q.Key }) {
			return human.Usage("%s is given twice", q.Key)
		}
		quotas = append(quotas, q)
	}
	return Show(cmd, o, func(ctx context.Context, cl *kgo.Client) ([]quota.Quota, error) {
		if err := quota.Alter(ctx, cl, e, quotas, nil, command.DryRun(cmd)); err != nil {
			return nil, err
		}
		return quotas, nil
	}, printQuotaChange(human.Result(command.DryRun(cmd), "set")))
}

func unsetQuotas(cmd *cobra.Command, o *Options, e quota.Entity, keys []string) error {
	for _, key := range keys {
		if err := e.CheckKey(key); err != nil {
			return err
		}
	}
	if keys = slices.Compact(slices.Sorted(slices.Values(keys))); len(keys) == 0 {
		keys = e.Keys()
	}
	return Show(cmd, o, destructive(cmd, o, "", func(ctx context.Context, cl *kgo.Client) ([]quota.Quota, error) {
		before, err := quota.Describe(ctx, cl, e, true)
		if err == nil {
			err = quota.Alter(ctx, cl, e, nil, keys, command.DryRun(cmd))
		}
		if err != nil {
			return nil, err
		}
		return slices.DeleteFunc(before, func(q quota.Quota) bool { return !slices.Contains(keys, q.Key) }), nil
	}), printQuotaChange(human.Result(command.DryRun(cmd), "removed")))
}

func printQuotas(t io.Writer, list []quota.Quota) {
	fmt.Fprintln(t, "USER\tCLIENT ID\tIP\tQUOTA\tLIMIT")
	for _, q := range list {
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%s\n", q.Entity.Cell("user"), q.Entity.Cell("client-id"), q.Entity.Cell("ip"), human.Text(q.Key), q.Limit())
	}
}

func printQuotaChange(done string) func(io.Writer, []quota.Quota) {
	return func(t io.Writer, list []quota.Quota) {
		if len(list) > 0 {
			printQuotas(t, list)
		}
		fmt.Fprintln(t, human.Count(len(list), "quota", "quotas"), done)
	}
}
