package cli

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/gregorbroker/gregor/tools/admin"
)

// WarnOfInternalTopics prints a warning for each internal topic that a command will change.
func WarnOfInternalTopics(cmd *cobra.Command, topics ...string) {
	for _, name := range topics {
		if content := admin.InternalContent(name); content != "" {
			fmt.Fprintf(cmd.ErrOrStderr(), "gregor: warning: %s is an internal topic; a change to it can destroy %s\n", name, content)
		}
	}
}
