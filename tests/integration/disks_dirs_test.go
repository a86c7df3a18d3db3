package integration

import (
	"os"
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/clients"
)

// TestDirectories compares the transcript of Directories with a recorded transcript of Apache Kafka.
// The tests in tests/interop check that Apache Kafka still gives the recorded transcript.
func TestDirectories(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		extra, paths := clients.DirsSettings(t.TempDir())
		srv := rig.StartNode(t, extra)
		got, err := clients.Directories(rig.Context(t), srv, paths)
		if err != nil {
			t.Fatalf("%v\n%s\n%s", err, strings.Join(got, "\n"), srv.Output())
		}
		want, err := os.ReadFile("../rig/clients/testdata/dirs.txt")
		if err != nil {
			t.Fatal(err)
		}
		if story := strings.Join(got, "\n") + "\n"; story != string(want) {
			t.Errorf("got:\n%s\nApache Kafka says:\n%s", story, want)
		}
	})
}
