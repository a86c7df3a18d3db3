package main

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/gregorbroker/gregor/tests/rig/clients"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// dynamicConfigs changes the dynamic configuration of both servers, which must give the same results.
func (s *suite) dynamicConfigs() {
	if s.home == "" {
		s.skip("dynamic-configs/", "Apache Kafka could not be fetched", 2)
		return
	}
	s.run("dynamic-configs/the-same-story", func(t *c) { t.compareStories("dynamic_configs.txt", clients.DynamicConfigs) })
	s.run("dynamic-configs/listeners", func(t *c) { t.compareStories("dynamic_listeners.txt", clients.DynamicListeners) })
}

// compareStories starts both servers, and calls compareTranscripts with the transcript that the
// function `story` returns.
func (t *c) compareStories(recorded string, story func(context.Context, *node.Server) ([]string, error)) {
	t.compareTranscripts(recorded, func(sw node.Software) string {
		srv, err := node.Run(sw, nil)
		t.check(err)
		defer srv.Close()
		ctx, cancel := context.WithTimeout(context.Background(), 4*time.Minute)
		defer cancel()
		lines, err := story(ctx, srv)
		if err != nil {
			t.fatalf("%s: %v\n%s\n%s", sw.Name, err, strings.Join(lines, "\n"), lastLines(srv.Output(), 30))
		}
		return strings.Join(lines, "\n") + "\n"
	})
}

// compareTranscripts runs a test with Apache Kafka and with the software under test. Both transcripts
// must be the same as the recorded one, which is a file in tests/rig/clients/testdata.
func (t *c) compareTranscripts(recorded string, run func(node.Software) string) {
	theirs, ours := run(t.home.Light()), run(t.ours)
	if theirs != ours {
		t.fatalf("Apache Kafka:\n%s\nours:\n%s", theirs, ours)
	}
	golden, err := os.ReadFile(filepath.Join(t.root, "tests", "rig", "clients", "testdata", recorded))
	t.check(err)
	if theirs != string(golden) {
		t.fatalf("tests/rig/clients/testdata/%s is not what Apache Kafka answers:\n%s", recorded, theirs)
	}
}
