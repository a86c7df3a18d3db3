package command

import (
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gregorbroker/gregor/tools/human"
)

// Notice prints one line to the standard error, for something that does not end the command. The text is escaped.
func Notice(format string, args ...any) {
	fmt.Fprintln(os.Stderr, "gregor:", human.Text(fmt.Sprintf(format, args...)))
}

// Warn prints each warning that is not empty as a line of the command's error output.
func Warn(cmd *cobra.Command, warnings ...string) {
	for _, warning := range warnings {
		if warning != "" {
			fmt.Fprintln(cmd.ErrOrStderr(), "gregor: warning:", human.Text(warning))
		}
	}
}

// PrintError prints each line of an error with the name of the program, except for indented lines. The text may come
// from a cluster, so it is escaped.
func PrintError(w io.Writer, err error) {
	for line := range strings.SplitSeq(err.Error(), "\n") {
		if text := strings.TrimLeft(line, " \t"); text != line || text == "" {
			fmt.Fprintln(w, line[:len(line)-len(text)]+human.Text(text))
		} else {
			fmt.Fprintln(w, "gregor:", human.Text(line))
		}
	}
}
