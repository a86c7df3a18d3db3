package doctor

import "github.com/spf13/cobra"

// The commands that scenarios run. Package cli imports this package, so only the external commands_test.go can set them.
var ConfigCommand, ShareCommand, TopicCommand, TxnCommand func() *cobra.Command
