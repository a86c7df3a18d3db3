package cli

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/tools/admin/config"
	"github.com/gregorbroker/gregor/tools/admin/consequence"
	"github.com/gregorbroker/gregor/tools/admin/preview"
	"github.com/gregorbroker/gregor/tools/admin/share"
	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
)

// ConfigCommand returns gregor config.
func ConfigCommand() *cobra.Command {
	var o Options
	var all bool
	show := &cobra.Command{
		Use: "show KIND [NAME]", Short: "Show configuration overrides, or all values with --all",
		Example: `  gregor config show topic orders -b broker:9092
  gregor config show broker            # the default of all brokers
  gregor config show broker 1 --all -o json`,
		Args: atLeastConfigArgs(1, "gregor config show KIND [NAME]"),
		RunE: func(cmd *cobra.Command, args []string) error {
			of, err := configResource(args)
			if err != nil {
				return err
			}
			ask := func(ctx context.Context, cl *kgo.Client) ([]config.Entry, error) {
				if all {
					entries, err := config.DescribeWithHidden(ctx, cl, of)
					return entries, configError(of, err)
				}
				entries, err := config.Describe(ctx, cl, of, false)
				return entries, configError(of, err)
			}
			return Show(cmd, &o, ask, printConfigEntries)
		},
	}
	show.Flags().BoolVarP(&all, "all", "a", false, "also show defaults and values from configuration files")
	cmd := command.Group("config", "Configure topics, brokers, groups, loggers and client metrics",
		`  gregor config show topic orders -b broker:9092
  gregor config set topic orders retention.ms=86400000
  gregor config set broker log.cleaner.threads=2      # all brokers`,
		show,
		command.Acts(&cobra.Command{
			Use: "set KIND [NAME] KEY=VALUE...", Short: "Set configuration values", Args: atLeastConfigArgs(2, "gregor config set KIND [NAME] KEY=VALUE..."),
			Example: "  gregor config set topic orders retention.ms=7d retention.bytes=1.5GiB -b broker:9092",
			RunE:    func(cmd *cobra.Command, args []string) error { return setConfigs(cmd, &o, args) },
		}),
		command.Acts(&cobra.Command{
			Use: "unset KIND [NAME] KEY...", Short: "Reset configuration values to their defaults", Args: atLeastConfigArgs(2, unsetForm),
			Example: "  gregor config unset topic orders retention.ms -b broker:9092\n  gregor config unset broker log.cleaner.threads      # all brokers",
			RunE:    func(cmd *cobra.Command, args []string) error { return unsetConfigs(cmd, &o, args) },
		}))
	for _, sub := range cmd.Commands() {
		sub.ValidArgs = slices.Sorted(maps.Keys(config.Kinds))
	}
	cmd.Long = "Shows and changes configurations. KIND is topic, broker, group, logger or client-metrics."
	o.Register(cmd)
	return cmd
}

func atLeastConfigArgs(n int, form string) cobra.PositionalArgs {
	return func(_ *cobra.Command, args []string) error {
		if len(args) < n {
			return human.Usage("write %s; KIND is one of %s", form, strings.Join(slices.Sorted(maps.Keys(config.Kinds)), ", "))
		}
		return nil
	}
}

// configResource parses a kind and a name. The name may be omitted only for brokers.
func configResource(args []string) (config.Resource, error) {
	kind, ok := config.Kinds[args[0]]
	if !ok {
		return config.Resource{}, human.Usage("%s: write one of %s", args[0], strings.Join(slices.Sorted(maps.Keys(config.Kinds)), ", "))
	}
	switch {
	case len(args) == 2:
		return config.Resource{Kind: kind, Name: args[1]}, nil
	case len(args) > 2:
		return config.Resource{}, human.Usage("name one %s", args[0])
	case args[0] != "broker":
		return config.Resource{}, human.Usage("name the %s", args[0])
	}
	return config.Resource{Kind: kind}, nil
}

// configError returns an error that names the resource, or nil if err is nil.
func configError(r config.Resource, err error) error {
	for kind, t := range config.Kinds {
		if err != nil && t == r.Kind && r.Name != "" {
			return fmt.Errorf("%s %s: %w", kind, human.Text(r.Name), err)
		}
	}
	return err
}

const unsetForm = "gregor config unset KIND [NAME] KEY..."

func unsetConfigs(cmd *cobra.Command, o *Options, args []string) error {
	first := 2
	if args[0] == "broker" && strings.Contains(args[1], ".") { // a key, and no id
		first = 1
	}
	if len(args) == first {
		return human.Usage("a key is missing: write %s", unsetForm)
	}
	of, err := configResource(args[:first])
	if err != nil {
		return err
	}
	return changeConfigs(cmd, o, of, nil, args[first:])
}

func setConfigs(cmd *cobra.Command, o *Options, args []string) error {
	first := slices.IndexFunc(args, func(a string) bool { return strings.Contains(a, "=") })
	if first < 1 {
		return human.Usage("write what to set as KEY=VALUE")
	}
	of, err := configResource(args[:first])
	if err != nil {
		return err
	}
	values := map[string]string{}
	for _, pair := range args[first:] {
		key, value, ok := strings.Cut(pair, "=")
		if !ok {
			return human.Usage("%s: write KEY=VALUE", pair)
		}
		if values[key], err = config.PlainValue(key, value); err != nil {
			return human.AsUsage(err)
		}
		if of.Kind == config.Kinds["broker"] {
			warnOfUnknownConfigKey(cmd, key)
		}
	}
	return changeConfigs(cmd, o, of, values, nil)
}

// warnOfUnknownConfigKey is for the keys of brokers. As in Kafka, a cluster accepts any of them, because a plug-in may read it.
func warnOfUnknownConfigKey(cmd *cobra.Command, key string) {
	if _, known := configs.Lookup(configs.Broker, key); known {
		return
	}
	hint := ""
	if near := configs.Nearest(configs.Broker, key); near != "" {
		hint = "; did you mean " + near + "?"
	}
	fmt.Fprintf(cmd.ErrOrStderr(), "gregor: warning: %s is unknown, and may have no effect%s\n", human.Text(key), hint)
}

func changeConfigs(cmd *cobra.Command, o *Options, of config.Resource, set map[string]string, remove []string) error {
	if of.Kind == config.Kinds["topic"] {
		WarnOfInternalTopics(cmd, of.Name)
	}
	edit := config.Edit{Resource: of, Set: set, Remove: remove}
	run := func(ctx context.Context, cl *kgo.Client, dryRun bool) (out []config.Changed, err error) {
		for _, key := range slices.Sorted(maps.Keys(set)) {
			out = append(out, config.Changed{Key: key, Result: human.Result(dryRun, "set")})
		}
		for _, key := range remove {
			out = append(out, config.Changed{Key: key, Result: human.Result(dryRun, "unset")})
		}
		if dryRun {
			out[0].Consequences, err = preview.Edit(ctx, cl, edit)
		} else {
			err = share.ChangeSettings(ctx, cl, edit)
		}
		if err != nil {
			return nil, configError(of, err)
		}
		return out, nil
	}
	change := previewed[config.Changed]{question: "Change " + strings.Join(edit.Keys(), ", ") + "?", asksOnlyIfFinal: true,
		run: run, consequences: func(c config.Changed) consequence.List { return c.Consequences }}
	return Show(cmd, o, change.guarded(cmd, o), func(t io.Writer, list []config.Changed) {
		fmt.Fprintln(t, human.Count(len(list), "configuration", "configurations"), human.Result(command.DryRun(cmd), "changed"))
	})
}

func printConfigEntries(t io.Writer, list []config.Entry) {
	fmt.Fprintln(t, "CONFIG\tVALUE\tSOURCE")
	for _, e := range list {
		value := "-"
		if e.Sensitive {
			value = "(sensitive)"
		} else if e.Value != nil {
			value = human.OrDash(human.Text(*e.Value))
		}
		fmt.Fprintf(t, "%s\t%s\t%s\n", human.Text(e.Key), value, e.Source)
	}
}
