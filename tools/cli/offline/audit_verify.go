package offline

import (
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/gregorbroker/gregor/controller/audit"
	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
)

// AuditCommand returns gregor audit.
func AuditCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "audit", Short: "Verify an audit log", Args: command.NoArgs,
		Example: "  gregor audit verify /var/log/gregor/audit.log",
		RunE:    func(cmd *cobra.Command, _ []string) error { return cmd.Help() }}
	cmd.AddCommand(&cobra.Command{
		Use: "verify FILE...", Short: "Find lines that were changed, removed or inserted", Args: cobra.MinimumNArgs(1),
		Long: `Finds lines of an audit log that were changed, removed or inserted. The files are
verified together, also .gz files and copies that overlap. Prints the hash of the
last line, and the entry with which the chain begins. Keep that hash elsewhere: it
proves later that the end of the log was not cut off.
Bytes that no hash covers, such as an incomplete last line, are listed as "Not verified".`,
		Example: "  gregor audit verify /var/log/gregor/audit.log\n  gregor audit verify /var/log/gregor/audit.log*",
		RunE: func(cmd *cobra.Command, args []string) error {
			var ignored []string
			s, err := audit.VerifyFiles(args, func(name, part string) { ignored = append(ignored, name+": "+part) })
			if err != nil {
				return err
			}
			printAuditSpan(cmd.OutOrStdout(), s)
			for _, text := range ignored {
				fmt.Fprintln(cmd.OutOrStdout(), "Not verified:", human.Text(text))
			}
			if s == (audit.Span{}) && len(ignored) > 0 {
				return errors.New("no entry was found; name the files of an audit log, with their line ends unchanged")
			}
			return nil
		},
	})
	cmd.AddCommand(newVerifyTopicCommand())
	return cmd
}

func printAuditSpan(w io.Writer, s audit.Span) {
	fmt.Fprintf(w, "%d entries, the last has the hash %s\n", s.End.Sequence-s.Before.Sequence, s.End.Last)
	switch {
	case s == audit.Span{}:
	case s.Before == audit.Chain{}:
		fmt.Fprintf(w, "The chain begins with entry 1, written at %s\n", s.Time)
	default:
		fmt.Fprintf(w, "The chain begins with entry %d, written at %s. The earlier entries are not verified; the last of them must have the hash %s\n",
			s.Before.Sequence+1, s.Time, s.Before.Last)
	}
}
