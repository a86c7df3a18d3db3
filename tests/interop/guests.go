package main

import (
	"path/filepath"

	"github.com/gregorbroker/gregor/tests/rig/node"
	"github.com/gregorbroker/gregor/tests/twin"
)

// access sends login requests, and the requests of clients with few permissions. It compares the
// responses of Apache Kafka with the responses of the software under test.
func (s *suite) access() {
	if s.home == "" {
		s.skip("access/", "Apache Kafka could not be fetched", 5)
		return
	}
	s.run("access/guests", func(t *c) { t.compare(twin.AskAsGuests) })
	s.run("access/logins", func(t *c) { t.compare(twin.AskLogins) })
	s.run("access/tokens", func(t *c) { t.compare(twin.AskTokens) })
	s.run("access/delegation", func(t *c) { t.compare(twin.AskDelegationTokens) })
	s.run("access/streams", func(t *c) { t.compare(twin.AskStreams) })
}

// compare asks gregor and the release of Apache Kafka that it follows. If their responses differ, it asks again.
func (t *c) compare(ask func(node.Software) (twin.Answers, error)) {
	t.useFollowed()
	differences := func() []twin.Diff {
		kafka, err := ask(t.home.Light())
		t.check(err)
		ours, err := ask(t.ours)
		t.check(err)
		diffs, _ := twin.Judge(twin.Compare(kafka, ours))
		return diffs
	}
	diffs := differences()
	if len(diffs) > 0 {
		diffs = twin.Confirmed(diffs, differences())
	}
	for _, d := range diffs[:min(len(diffs), 40)] {
		t.log = append(t.log, d.String())
	}
	if len(diffs) > 0 {
		t.fatalf("%d lines differ", len(diffs))
	}
}

// recordAccess returns a function that writes the responses of Apache Kafka to a folder of testdata.
func (s *suite) recordAccess(folder string, ask func(node.Software) (twin.Answers, error)) func() error {
	return func() error {
		answers, err := ask(s.home.Light())
		if err != nil {
			return err
		}
		return answers.Write(filepath.Join(s.root, "tests", "twin", "testdata", folder))
	}
}
