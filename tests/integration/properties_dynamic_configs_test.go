package integration

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/clients"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// TestDynamicConfigs compares the transcript of DynamicConfigs with a recorded transcript of Apache
// Kafka. "make interop" checks that Apache Kafka still produces the recorded transcript.
func TestDynamicConfigs(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		compareTranscripts(t, clients.DynamicConfigs, "dynamic_configs.txt")
	})
}

// TestDynamicListeners does the same with DynamicListeners.
func TestDynamicListeners(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		compareTranscripts(t, clients.DynamicListeners, "dynamic_listeners.txt")
	})
}

func compareTranscripts(t *testing.T, run func(context.Context, *node.Server) ([]string, error), recorded string) {
	t.Helper()
	srv := rig.StartNode(t, nil)
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute) // about 270 changes, each with a flush
	defer cancel()
	got, err := run(ctx, srv)
	if err != nil {
		t.Fatalf("%v\n%s", err, strings.Join(got, "\n"))
	}
	want, err := os.ReadFile(filepath.Join("../rig/clients/testdata", recorded))
	if err != nil {
		t.Fatal(err)
	}
	if story := strings.Join(got, "\n") + "\n"; story != string(want) {
		t.Errorf("got:\n%s\nApache Kafka says:\n%s", story, want)
	}
}
