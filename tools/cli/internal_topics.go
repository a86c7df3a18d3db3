package cli

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/gregorbroker/gregor/tools/admin"
)

// WarnOfInternalTopics prints a warning for each internal topic that a command will change, and reports whether there is one.
func WarnOfInternalTopics(cmd *cobra.Command, topics ...string) (found bool) {
	for _, name := range topics {
		if content := admin.InternalContent(name); content != "" {
			found = true
			fmt.Fprintf(cmd.ErrOrStderr(), "gregor: warning: %s is an internal topic; a change to it can destroy %s\n", name, content)
		}
	}
	return found
}
