package main

import (
	"errors"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorbroker/gregor/tools/cli"
)

func TestEachClientCommandHasPermissions(t *testing.T) {
	refused := errors.Join(kerr.TopicAuthorizationFailed, kerr.GroupAuthorizationFailed, kerr.ClusterAuthorizationFailed)
	for _, cmd := range newRootCommand().Commands() {
		if isClient(cmd) && !strings.Contains(cli.WithFixes(t.Context(), cmd.Name(), refused), "the user needs") {
			t.Errorf("add gregor %s to tools/cli/permissions.go", cmd.Name())
		}
	}
}
