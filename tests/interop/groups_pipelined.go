package main

import (
	"os"
	"path/filepath"

	"github.com/gregorbroker/gregor/tests/rig/clients"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// pipelined sends several commits on one connection without waiting for the answers. gregor processes
// them in parallel, Apache Kafka one after another. Both must give the answers that are in the test
// data of tests/rig/clients.
func (s *suite) pipelined() {
	if s.home == "" {
		s.skip("groups/commits-in-a-row", "no Apache Kafka", 1)
		return
	}
	s.run("groups/commits-in-a-row", func(t *c) {
		oracle, err := node.Run(s.home.Light(), nil)
		t.check(err)
		defer oracle.Close()
		theirs, err := clients.PipelinedCommits(oracle.Addr(), "pipelined")
		t.check(err)
		ours, err := clients.PipelinedCommits(s.srv.Addr(), "pipelined")
		t.check(err)
		recorded, err := os.ReadFile(filepath.Join(s.root, "tests", "rig", "clients", "testdata", "pipelined-commits.txt"))
		t.check(err)
		if ours != theirs || theirs != string(recorded) {
			t.fatalf("ours:\n%s\nKafka's:\n%s\nrecorded:\n%s", ours, theirs, recorded)
		}
	})
}
