package client

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/gregorbroker/gregor/protocol/ids"
)

// internalTopics says what the brokers store in each of their own topics.
var internalTopics = map[string]string{
	ids.OffsetsTopic:        "all groups and their committed offsets",
	ids.TransactionsTopic:   "the state of all transactions",
	ids.ShareStateTopic:     "the progress of all queues",
	ids.RemoteMetadataTopic: "the list of all segments in remote storage",
}

// IsInternalTopic reports whether the brokers store their own state in a topic.
func IsInternalTopic(name string) bool { return internalTopics[name] != "" }

// WarnOfInternalTopics prints a warning for each internal topic that a command will change, and reports whether there is one.
func WarnOfInternalTopics(cmd *cobra.Command, topics ...string) (found bool) {
	for _, name := range topics {
		if content, ok := internalTopics[name]; ok {
			found = true
			fmt.Fprintf(cmd.ErrOrStderr(), "gregor: warning: %s is an internal topic; a change to it can destroy %s\n", name, content)
		}
	}
	return found
}
