package integration

import (
	"os"
	"testing"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/clients"
)

// kafkaPipelined holds the responses of Apache Kafka 4.3.1, which processes the requests of a
// connection one at a time. "make interop" checks that Apache Kafka still gives these responses.
const kafkaPipelined = "../rig/clients/testdata/pipelined-commits.txt"

// Pipelined commits get the same responses as commits that are sent one by one.
func TestPipelinedCommits(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		srv := rig.StartNode(t, nil)
		got, err := clients.PipelinedCommits(srv.Addr(), "pipelined")
		if err != nil {
			t.Fatal(err)
		}
		want, err := os.ReadFile(kafkaPipelined)
		rig.Must(t, err)
		if got != string(want) {
			t.Errorf("answers:\n%s\nKafka's:\n%s", got, want)
		}
	})
}
