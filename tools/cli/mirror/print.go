package mirror

import (
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/spf13/cobra"

	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
)

// notes collects lines that are printed after a table.
type notes struct {
	mu    sync.Mutex
	lines []string
}

func (n *notes) add(line string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.lines = append(n.lines, line)
}

// show prints a result also if it has an error, which it then returns.
func show[T any](cmd *cobra.Command, asJSON bool, list []T, failure error, header string, row func(T) string, after *notes) error {
	var err error
	switch {
	case len(list) == 0 && failure != nil:
	case asJSON:
		err = command.JSON(cmd.OutOrStdout(), list)
	default:
		err = command.Table(cmd.OutOrStdout(), func(w io.Writer) {
			fmt.Fprintln(w, header)
			for _, value := range list {
				fmt.Fprintln(w, row(value))
			}
		})
	}
	for _, line := range after.lines {
		fmt.Fprintln(cmd.ErrOrStderr(), human.Text(line))
	}
	return errors.Join(failure, err)
}
