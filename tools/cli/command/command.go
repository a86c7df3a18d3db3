// Package command has what all commands share: arguments, the flags of changes, questions, progress, and output as a
// table or JSON.
package command

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/gregorbroker/gregor/tools/human"
)

// NoArgs returns an error if there are arguments. The error names the equivalent of another tool's command, or a
// similar subcommand.
func NoArgs(cmd *cobra.Command, args []string) error {
	err := cobra.NoArgs(cmd, args)
	if err == nil {
		return nil
	}
	if hint := commandHint(cmd, args); hint != "" {
		err = fmt.Errorf("%w; use %s", err, hint)
	} else if near := cmd.SuggestionsFor(args[0]); cmd.HasSubCommands() && len(near) > 0 {
		err = fmt.Errorf("%w; did you mean %s?", err, strings.Join(near, " or "))
	}
	return human.AsUsage(err)
}

// Named requires at least one argument. If there is no argument, the error contains the text `hint`.
func Named(hint string) cobra.PositionalArgs {
	return func(_ *cobra.Command, args []string) error {
		if len(args) == 0 {
			return human.Usage("%s", hint)
		}
		return nil
	}
}

// WantsJSON parses the value of --output.
func WantsJSON(output string) (bool, error) {
	if output != "text" && output != "json" {
		return false, human.Usage("--output %q: write text or json", output)
	}
	return output == "json", nil
}

// Group returns a command that only has subcommands. If it is called without a subcommand, it prints
// its help.
func Group(use, short, example string, subcommands ...*cobra.Command) *cobra.Command {
	cmd := &cobra.Command{
		Use: use, Short: short, Example: example, Args: NoArgs, SuggestionsMinimumDistance: 2,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(subcommands...)
	return cmd
}

// Table prints the lines that rows() writes. Tabs separate the columns.
func Table(w io.Writer, rows func(t io.Writer)) error {
	t := tabwriter.NewWriter(w, 0, 8, 2, ' ', 0)
	rows(t)
	return t.Flush()
}

// JSON prints each value as a JSON object on its own line.
func JSON[T any](w io.Writer, list []T) error {
	enc := json.NewEncoder(w)
	enc.SetEscapeHTML(false)
	for i := range list {
		if err := enc.Encode(&list[i]); err != nil {
			return err
		}
	}
	return nil
}

// RunConfigVariable names the client file of the temporary cluster, under gregor run and gregor chaos.
const RunConfigVariable = "GREGOR_RUN_CONFIG"
