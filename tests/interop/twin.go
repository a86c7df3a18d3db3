package main

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/tests/rig/node"
	"github.com/gregorbroker/gregor/tests/twin"
)

// twin sends the requests of tests/twin to Apache Kafka and to the server under test, in every
// version. It compares the responses. With -record it stores Kafka's
// responses as the testdata of tests/twin and tests/twin/wire.
func (s *suite) twin() {
	if s.home == "" {
		s.skip("twin/", "Apache Kafka could not be fetched", 1)
		return
	}
	if !s.filter.selects("twin/") {
		return
	}
	var kafka twin.Answers
	s.run("twin/ask-kafka", func(t *c) {
		kafka = t.askKafka()
	})
	if kafka == nil {
		return
	}
	s.run("twin/recorded-answers-are-kafkas", func(t *c) {
		recorded, err := twin.Read(filepath.Join(t.root, "tests", "twin", "testdata"))
		t.check(err)
		d := twin.Compare(recorded, kafka)
		if len(d) > 0 {
			again := t.askKafka()
			d = twin.Confirmed(d, twin.Compare(recorded, again))
		}
		if len(d) > 0 {
			t.fatalf("%d lines of tests/twin/testdata are not what Kafka answers now; the first: %s", len(d), d[0])
		}
	})
	s.compareTwins(kafka)
}

func (s *suite) compareTwins(kafka twin.Answers) {
	var ours twin.Answers
	var served map[int16]twin.Range
	s.run("twin/ask-"+*against, func(t *c) {
		ours, served = t.ask(t.srv.Software())
	})
	diffs := twin.Compare(kafka, ours)
	unexplained, _ := twin.Judge(diffs)
	if len(unexplained) > 0 {
		s.run("twin/ask-both-again", func(t *c) {
			kafka := t.askKafka()
			ours, _ := t.ask(t.srv.Software())
			unexplained = twin.Confirmed(unexplained, twin.Compare(kafka, ours))
		})
	}
	byKey := map[string][]twin.Diff{}
	for _, d := range unexplained {
		name, _, _ := strings.Cut(d.Title, " ")
		byKey[name] = append(byKey[name], d)
	}
	for k := range int16(200) {
		name := kmsg.NameForKey(k)
		if _, ok := served[k]; !ok || !asked(ours, name) {
			continue
		}
		s.run("twin/"+name, func(t *c) {
			for i, d := range byKey[name] {
				if i == 40 {
					t.log = append(t.log, "…")
					break
				}
				t.log = append(t.log, d.String())
			}
			if n := len(byKey[name]); n > 0 {
				t.fatalf("%d lines differ", n)
			}
		})
	}
	if *against == "gregor" {
		s.run("twin/allowed-differences", func(t *c) {
			if unused := twin.Unused(diffs); len(unused) > 0 {
				fmt.Println("remove these differences from tests/twin/allow.go:", strings.Join(unused, "; "))
			}
		})
	}
}

func asked(a twin.Answers, name string) bool {
	for t := range a {
		if strings.HasPrefix(t, name+" ") {
			return true
		}
	}
	return false
}

func (t *c) askKafka() twin.Answers {
	t.useFollowed()
	answers, _ := t.ask(atDefaultLevels(t.home.Light()))
	return answers
}

// ask starts a new server, because some requests list everything that exists, and returns its responses.
func (t *c) ask(sw node.Software) (twin.Answers, map[int16]twin.Range) {
	srv, err := node.Run(sw, nil)
	t.check(err)
	defer srv.Close()
	target := twin.Target{Name: srv.Name(), Addr: srv.Addr(), Controller: srv.Controller()}
	served, err := twin.Served(target)
	t.check(err)
	ans, _, err := twin.Ask(target, twin.Scripts(), served, true)
	t.check(err)
	return ans, served
}

// recordKafka writes the responses of Apache Kafka into the testdata folders. With -keys it only
// replaces the responses to the selected requests.
func (s *suite) recordKafka() error {
	oracle, err := node.Run(atDefaultLevels(s.home.Software("1G")), nil)
	if err != nil {
		return err
	}
	defer oracle.Close()
	target := twin.Target{Name: "apache", Addr: oracle.Addr(), Controller: oracle.Controller()}
	served, err := twin.Served(target)
	if err != nil {
		return err
	}
	chosen := regexp.MustCompile(*keys)
	maps.DeleteFunc(served, func(key int16, _ twin.Range) bool { return !chosen.MatchString(kmsg.NameForKey(key)) })
	ans, frames, err := twin.Ask(target, twin.Scripts(), served, false)
	if err != nil {
		return err
	}
	if err := ans.Write(filepath.Join(s.root, "tests", "twin", "testdata")); err != nil {
		return err
	}
	dir := filepath.Join(s.root, "tests", "twin", "wire", "testdata")
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	fmt.Printf("recorded %d questions, %d exchanges\n", len(ans), len(frames))
	return twin.WriteFrames(filepath.Join(dir, "frames.txt"), frames, func(key int16) bool { return !chosen.MatchString(kmsg.NameForKey(key)) })
}

// atDefaultLevels returns software that formats its folders with the feature levels of a new cluster of gregor.
func atDefaultLevels(sw node.Software) node.Software {
	return formattingAt(image.DefaultMetadataVersion.String(), sw)
}
