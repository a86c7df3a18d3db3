package command

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"
)

// briefLines is the length up to which --help prints a whole description. Of a longer one it prints the first paragraph.
const briefLines = 10

// helpText returns the purpose, the examples, the description and the usage of a command, in this order.
func helpText(cmd *cobra.Command, isFull bool) string {
	parts := []string{cmd.Short + "."}
	if cmd.Example != "" {
		parts = append(parts, "Examples:\n"+cmd.Example)
	}
	description, details := strings.TrimSpace(strings.TrimPrefix(cmd.Long, parts[0])), ""
	if !isFull && cmd.Runnable() && strings.Count(description, "\n") >= briefLines {
		description, details, _ = strings.Cut(description, "\n\n")
	}
	if description != "" {
		parts = append(parts, description)
	}
	if cmd.Runnable() || cmd.HasSubCommands() {
		parts = append(parts, usageWithoutExamples(cmd))
	}
	if details != "" {
		parts = append(parts, fmt.Sprintf("Run 'gregor help %s' for details and limits.", strings.Join(wordsOf(cmd), " ")))
	}
	return strings.Join(parts, "\n\n")
}

func usageWithoutExamples(cmd *cobra.Command) string {
	examples := cmd.Example
	cmd.Example = ""
	usage := cmd.UsageString()
	cmd.Example = examples
	const switchValues = "[=true|false]" // pflag appends this to each switch, where it reads like a missing argument
	return strings.TrimSpace(strings.ReplaceAll(usage, switchValues, strings.Repeat(" ", len(switchValues))))
}

// wordsOf returns the path of a command without the name of the binary.
func wordsOf(cmd *cobra.Command) []string {
	if !cmd.HasParent() {
		return nil
	}
	return append(wordsOf(cmd.Parent()), cmd.Name())
}
