package cli

import (
	"os"

	"github.com/gregorbroker/gregor/protocol/configs/properties"
	"github.com/gregorbroker/gregor/tools/cli/command"
)

// Under gregor run and gregor chaos, only a command's own arguments can name another cluster than the temporary one.

func runConfig() string { return os.Getenv(command.RunConfigVariable) }

// defaultProfile ignores even a profile that the test has exported, because a login shell exports that of production.
func defaultProfile() string {
	if runConfig() != "" {
		return ""
	}
	return os.Getenv("GREGOR_PROFILE")
}

// defaultFile returns "" beside --bootstrap-server, because that cluster may have other security settings.
func (o *Options) defaultFile() string {
	if o.cmd == nil || o.cmd.PersistentFlags().Changed("bootstrap-server") {
		return ""
	}
	return runConfig()
}

func defaultBrokers() ([]string, error) {
	if runConfig() == "" {
		return []string{DefaultBroker}, nil
	}
	props, err := properties.ReadClientFile(runConfig())
	if err != nil {
		return nil, err
	}
	return parseAddresses(props["bootstrap.servers"])
}
