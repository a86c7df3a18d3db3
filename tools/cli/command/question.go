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

	"github.com/gregorbroker/gregor/tools/human"
)

// ErrDeclined means that the user has not answered a question with yes.
var ErrDeclined = errors.New("nothing was changed; run the command again and answer y, or add --execute")

// maxAnswerBytes is the length of a terminal's line on Linux. An unread rest of the line would go to the shell.
const maxAnswerBytes = 4096

// AnswerTimeout limits each wait for a person.
const AnswerTimeout = time.Minute

// Asks reports whether Confirm would ask: the command was typed at a terminal, without --execute.
func Asks(cmd *cobra.Command) bool {
	in, out := asTerminal(cmd.InOrStdin()), asTerminal(cmd.ErrOrStderr())
	return !Executes(cmd) && in != nil && out != nil && !belongsToScript(in)
}

// Confirm asks a question at a terminal, and lets a script go on. It returns nil if the command may go on.
// Silence is never a yes, because a script without input cannot be told from a person who has left.
func Confirm(cmd *cobra.Command, question string) error {
	if !Asks(cmd) {
		return nil
	}
	in, out := asTerminal(cmd.InOrStdin()), cmd.ErrOrStderr()
	fmt.Fprintf(out, "%s [y/N] ", human.Text(question))
	ctx, cancel := context.WithTimeout(cmd.Context(), AnswerTimeout)
	defer cancel()
	answer, err := bufio.NewReader(io.LimitReader(Interruptible(ctx, in), maxAnswerBytes)).ReadString('\n')
	answer = strings.ToLower(strings.TrimSpace(answer))
	switch {
	case err != nil: // Ctrl-C, Ctrl-D or the timeout
		fmt.Fprintln(out)
	case answer == "y" || answer == "yes":
		return nil
	}
	return ErrDeclined
}

// ErrUnconfirmed means that a script has omitted --execute for a change that loses data for good.
var ErrUnconfirmed = errors.New("nothing was changed, because this can lose data for good: add --execute to confirm it")

// Require is Confirm for a change that loses data for good. Where nobody can be asked, it needs --execute.
func Require(cmd *cobra.Command, question string) error {
	if !Executes(cmd) && !Asks(cmd) {
		return ErrUnconfirmed
	}
	return Confirm(cmd, question)
}

// asTerminal returns nil for anything but a terminal, also for /dev/null.
func asTerminal(stream any) *os.File {
	if f, ok := stream.(*os.File); ok && term.IsTerminal(int(f.Fd())) {
		return f
	}
	return nil
}
