package cli

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/gregorbroker/gregor/tools/cli/command"
)

const quotaFlags = "user client-id ip"

// namingFlags has, for each command, the flags with a single value that name what the command works on. All their values
// count. Other such flags are settings, whose last value overrides earlier ones.
var namingFlags = map[string]string{
	"acl allow":       "host",
	"acl deny":        "host",
	"acl list":        "host principal",
	"acl remove":      "host",
	"logdir cordon":   "broker",
	"logdir move":     "broker",
	"logdir uncordon": "broker",
	"produce":         "file",
	"quota list":      quotaFlags,
	"quota set":       quotaFlags,
	"quota unset":     quotaFlags,
	"schema delete":   "version",
	"schema get":      "version id",
	"share jobs":      "topic partition",
	"share redrive":   "key",
	"topic delete":    "id",
}

// RepeatNamingFlags applies namingFlags to a command and its subcommands.
func RepeatNamingFlags(cmd *cobra.Command) {
	if names, ok := namingFlags[strings.TrimPrefix(cmd.CommandPath(), "gregor ")]; ok {
		command.RunForEachValue(cmd, strings.Fields(names)...)
	}
	for _, sub := range cmd.Commands() {
		RepeatNamingFlags(sub)
	}
}
