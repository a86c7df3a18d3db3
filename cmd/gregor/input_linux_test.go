package main

import (
	"strings"
	"testing"
)

func TestEndlessFilesAreRefused(t *testing.T) {
	t.Parallel()
	for _, line := range []string{"server --check", "format -t id -c", "quorum recover -c", "topic list --command-config", "restore --store",
		"console --tls-key /dev/null --tls-cert", "console --tls-cert /dev/null --tls-key"} {
		cmd := newRootCommand()
		cmd.SetArgs(append(strings.Fields(line), "/dev/zero"))
		if err := cmd.Execute(); err == nil || !strings.Contains(err.Error(), "at most 1048576 bytes") {
			t.Errorf("gregor %s: %v", line, err)
		}
	}
}
