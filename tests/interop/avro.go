package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/gregorbroker/gregor/schemas"
	"github.com/gregorbroker/gregor/tests/rig/apache"
	"github.com/gregorbroker/gregor/tests/rig/testseed"
)

const (
	avroRelease = "1.12.1"
	avroPairs   = 10_000
)

// avro compares the validity, printed form and compatibility of random schemas with Apache Avro for Java, which Confluent's registry uses.
func (s *suite) avro() {
	if s.home == "" {
		s.skip("schemas/avro", "no Java", 1)
		return
	}
	s.run("schemas/avro", func(t *c) {
		seed := testseed.Get()
		var pairs []string
		for i := range uint64(avroPairs) {
			pairs = append(pairs, randomAvro(seed+i, 0)+"\t"+randomAvro(seed+i, 1))
		}
		answers, err := s.javaComparesAvro(pairs)
		t.check(err)
		verdicts := map[string]int{}
		for i, want := range answers {
			if got := compareAvro(pairs[i]); got != want {
				t.fatalf("seed %d:\n%s\ngregor: %s\nJava:   %s", seed, pairs[i], got, want)
			}
			verdicts[want[strings.LastIndexByte(want, '\t')+1:]]++
		}
		if len(answers) != len(pairs) || min(verdicts["true"], verdicts["false"], verdicts["invalid"]) < avroPairs/20 {
			t.fatalf("seed %d: a verdict is too rare: %v", seed, verdicts)
		}
	})
}

// compareAvro answers as java/AvroPairs.java does.
func compareAvro(pair string) string {
	var both []*schemas.Schema
	for text := range strings.SplitSeq(pair, "\t") {
		s, err := schemas.Parse(schemas.Avro, text, nil)
		if err != nil || s.Check() != nil {
			return "invalid"
		}
		both = append(both, s)
	}
	return fmt.Sprintf("%s\t%s\t%t", both[0].Text(), both[1].Text(), len(schemas.Compare(both[0], both[1], schemas.Comparison{})) == 0)
}

func (s *suite) javaComparesAvro(pairs []string) ([]string, error) {
	sources, libs := filepath.Join(s.root, "tests", "interop", "java"), filepath.Join(s.cache, "avro-"+avroRelease)
	if _, err := os.Stat(libs); err != nil {
		err := apache.Download(func() *exec.Cmd {
			return apache.Maven("-f", filepath.Join(sources, "avro.xml"), apache.CopyDependencies,
				"-DoutputDirectory="+libs+".part", "-Davro.version="+avroRelease)
		})
		if err == nil {
			err = os.Rename(libs+".part", libs)
		}
		if err != nil {
			return nil, err
		}
	}
	cmd := exec.Command("java", "-Xmx256m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp", filepath.Join(libs, "*"), filepath.Join(sources, "AvroPairs.java"))
	var faults strings.Builder
	cmd.Stdin, cmd.Stderr = strings.NewReader(strings.Join(pairs, "\n")), &faults
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("%w: %.2000s", err, &faults)
	}
	return strings.Split(strings.TrimSpace(string(out)), "\n"), nil
}
