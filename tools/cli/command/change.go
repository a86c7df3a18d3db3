package command

import (
	"github.com/spf13/cobra"

	"github.com/gregorbroker/gregor/tools/human"
)

// previewsKey is the annotation of a command that changes nothing without --execute.
const previewsKey = "previews"

// Acts adds --dry-run and --execute to a command that makes its change if it gets neither.
func Acts(cmd *cobra.Command) *cobra.Command {
	return addChangeFlags(cmd, "only show what would change", "make the change without confirmation; a script needs it to lose data for good")
}

// Previews adds --dry-run and --execute to a command that only prints its plan if it gets neither.
func Previews(cmd *cobra.Command, executeHelp string) {
	addChangeFlags(cmd, "only show what would change (the default)", executeHelp).Annotations = map[string]string{previewsKey: "true"}
}

func addChangeFlags(cmd *cobra.Command, dryRunHelp, executeHelp string) *cobra.Command {
	dryRun, execute := cmd.Flags().Bool("dry-run", false, dryRunHelp), cmd.Flags().Bool("execute", false, executeHelp)
	cmd.PreRunE = func(*cobra.Command, []string) error {
		if *dryRun && *execute {
			return human.Usage("give either --dry-run or --execute")
		}
		return nil
	}
	return cmd
}

func isOn(cmd *cobra.Command, flag string) bool { return cmd.Flag(flag).Value.String() == "true" }

// Executes reports whether the command has --execute.
func Executes(cmd *cobra.Command) bool { return isOn(cmd, "execute") }

// DryRun reports whether a command that was passed to Acts or Previews must change nothing. --execute=false means that too.
func DryRun(cmd *cobra.Command) bool {
	return !isOn(cmd, "execute") && (isOn(cmd, "dry-run") || cmd.Flags().Changed("execute") || cmd.Annotations[previewsKey] != "")
}
