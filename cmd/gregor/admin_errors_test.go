package main

import (
	"errors"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorbroker/gregor/cmd/gregor/client"
)

func TestEachClientCommandHasPermissions(t *testing.T) {
	refused := errors.Join(kerr.TopicAuthorizationFailed, kerr.GroupAuthorizationFailed, kerr.ClusterAuthorizationFailed)
	for _, cmd := range newRootCommand().Commands() {
		if isClient(cmd) && !strings.Contains(client.WithCures(t.Context(), cmd.Name(), refused), "the user needs") {
			t.Errorf("add gregor %s to client/permissions.go", cmd.Name())
		}
	}
}
