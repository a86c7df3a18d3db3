package integration

import (
	"context"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/clients"
)

// TestFeaturesGoUpAndDown compares the transcript that the function Features returns with a recorded
// transcript of Apache Kafka. "make interop" checks that Apache Kafka still produces the recorded
// transcript.
func TestFeaturesGoUpAndDown(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		srv, err := clients.FeaturesNode(rig.Gregor(t))
		if err != nil {
			t.Fatal(err)
		}
		defer rig.End(t, srv)
		if err := srv.Start(); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
		defer cancel()
		got, err := clients.Features(ctx, srv)
		if err != nil {
			t.Fatalf("%v\n%s", err, strings.Join(got, "\n"))
		}
		want, err := os.ReadFile("../rig/clients/testdata/features.txt")
		if err != nil {
			t.Fatal(err)
		}
		if story := strings.Join(got, "\n") + "\n"; story != string(want) {
			t.Errorf("got:\n%s\nApache Kafka says:\n%s", story, want)
		}
		if n := strings.Count(srv.Output(), "Loaded a metadata snapshot"); n < 5 {
			t.Errorf("%d starts began with a snapshot", n)
		}
	})
}
