package command

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"
)

// previewsKey is the annotation of a command that changes nothing without --execute.
const previewsKey = "previews"

// Acts adds --dry-run and --execute to a command that makes its change if it gets neither.
func Acts(cmd *cobra.Command) *cobra.Command {
	return addChangeFlags(cmd, "only show what would change", "make the change without a question (the default in scripts)")
}

// Previews adds --dry-run and --execute to a command that only prints its plan if it gets neither.
func Previews(cmd *cobra.Command, executeHelp string) {
	addChangeFlags(cmd, "only show what would change (the default)", executeHelp).Annotations = map[string]string{previewsKey: "true"}
}

func addChangeFlags(cmd *cobra.Command, dryRunHelp, executeHelp string) *cobra.Command {
	dryRun, execute := cmd.Flags().Bool("dry-run", false, dryRunHelp), cmd.Flags().Bool("execute", false, executeHelp)
	cmd.PreRunE = func(*cobra.Command, []string) error {
		if *dryRun && *execute {
			return Usage("give either --dry-run or --execute")
		}
		return nil
	}
	return cmd
}

func isOn(cmd *cobra.Command, flag string) bool { return cmd.Flag(flag).Value.String() == "true" }

// DryRun reports whether a command that was passed to Acts or Previews must change nothing. --execute=false means that too.
func DryRun(cmd *cobra.Command) bool {
	return !isOn(cmd, "execute") && (isOn(cmd, "dry-run") || cmd.Flags().Changed("execute") || cmd.Annotations[previewsKey] != "")
}

// Result returns a participle such as "deleted", or "would be deleted" in a dry run.
func Result(dryRun bool, done string) string {
	if dryRun {
		return "would be " + done
	}
	return done
}

// ErrDeclined means that the user has not answered a question with yes.
var ErrDeclined = errors.New("nothing was changed; answer y within a minute, or add --execute")

// maxAnswerBytes is the length of a terminal's line on Linux. An unread rest of the line would go to the shell.
const maxAnswerBytes = 4096

// AnswerTimeout limits each wait for a person. Under docker exec -t or ssh -t, a script has a terminal at which nobody types.
const AnswerTimeout = time.Minute

// Confirm asks a question if the command was typed at a terminal without --execute. It returns nil if the command may go on.
func Confirm(cmd *cobra.Command, question string) error {
	in, out := asTerminal(cmd.InOrStdin()), asTerminal(cmd.ErrOrStderr())
	if isOn(cmd, "execute") || in == nil || out == nil || belongsToScript(in) {
		return nil
	}
	return ask(cmd.Context(), in, out, question)
}

func ask(ctx context.Context, in io.Reader, out io.Writer, question string) error {
	ctx, cancel := context.WithTimeout(ctx, AnswerTimeout)
	defer cancel()
	fmt.Fprintf(out, "%s [y/N] ", Text(question))
	answer, err := bufio.NewReader(io.LimitReader(Interruptible(ctx, in), maxAnswerBytes)).ReadString('\n')
	if err != nil { // Ctrl-C, Ctrl-D or the timeout
		fmt.Fprintln(out)
	} else if answer = strings.ToLower(strings.TrimSpace(answer)); answer == "y" || answer == "yes" {
		return nil
	}
	return ErrDeclined
}

// asTerminal returns nil for anything but a terminal, also for /dev/null.
func asTerminal(stream any) *os.File {
	if f, ok := stream.(*os.File); ok && term.IsTerminal(int(f.Fd())) {
		return f
	}
	return nil
}
