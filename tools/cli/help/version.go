package help

import (
	"encoding/json"
	"fmt"
	"io"
	"runtime"
	"runtime/debug"

	"github.com/spf13/cobra"

	"github.com/gregorbroker/gregor/tools/cli/command"
)

// kafkaVersion is the release of Apache Kafka with the same protocol, disk format and configuration.
const kafkaVersion = "4.4.0"

// RecordedVersion returns the version that the go command has recorded: that of the module, or one derived from the commit.
func RecordedVersion() string {
	info, ok := debug.ReadBuildInfo()
	if !ok || info.Main.Version == "" {
		return "unknown"
	}
	return info.Main.Version
}

// VersionCommand returns gregor version.
func VersionCommand(version string) *cobra.Command {
	var output string
	cmd := &cobra.Command{
		Use:   "version",
		Short: "Print the version of gregor, and of the compatible Apache Kafka",
		Args:  command.NoArgs,
		Example: `  gregor version
  gregor version -o json`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			asJSON, err := command.WantsJSON(output)
			if err != nil {
				return err
			}
			if asJSON {
				return json.NewEncoder(cmd.OutOrStdout()).Encode(map[string]string{
					"version": version, "kafka": kafkaVersion, "go": runtime.Version(), "os": runtime.GOOS, "arch": runtime.GOARCH,
				})
			}
			return PrintVersion(cmd.OutOrStdout(), version)
		},
	}
	cmd.Flags().StringVarP(&output, "output", "o", "text", "text or json")
	return cmd
}

// PrintVersion prints the line of gregor version.
func PrintVersion(w io.Writer, version string) error {
	_, err := fmt.Fprintf(w, "gregor %s (Kafka %s, %s, %s/%s)\n", version, kafkaVersion, runtime.Version(), runtime.GOOS, runtime.GOARCH)
	return err
}
