package cli

import (
	"errors"
	"sync"

	"github.com/spf13/cobra"
)

// mirrorNotes collects lines that are printed after a table.
type mirrorNotes struct {
	mu    sync.Mutex
	lines []string
}

func (n *mirrorNotes) add(line string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.lines = append(n.lines, line)
}

// showMirrorResult prints a result also if it has an error, which it then returns.
func showMirrorResult[T any](cmd *cobra.Command, asJSON bool, list []T, failure error, header string, row func(T) string, after *mirrorNotes) error {
	var err error
	if len(list) > 0 || failure == nil {
		err = printList(cmd.OutOrStdout(), asJSON, list, header, row)
	}
	printNotes(cmd, after.lines...)
	return errors.Join(failure, err)
}
