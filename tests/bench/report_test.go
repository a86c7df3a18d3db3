package main

import (
	"errors"
	"fmt"
	"strings"
	"testing"
)

// If a measurement failed, the first of its rows in the report has the error. The report still has the
// figures of all other measurements.
func TestFailedMeasurementsAreReported(t *testing.T) {
	rs := map[string]*result{}
	b := &bench{root: t.TempDir()}
	b.note(rs, "commits", "apache", figures{"kcommits_per_core_s": 17, "krate": 15}, nil)
	b.note(rs, "commits", "gregor", nil, errors.New("kbench | commits: exit status 1\nmore of it"))
	b.note(rs, "offsets", "apache", nil, fmt.Errorf("lost %s", strings.Repeat("x", 500)))
	b.note(rs, "offsets", "gregor", figures{"load_s": .3}, nil)
	b.note(rs, "topics", "gregor", figures{"ready_s": .05, "cpu_s": .02}, nil)
	text := report(blocks(b, rs))
	for _, want := range []string{
		"(k) | 17.0 | failed: kbench / commits: exit status 1 |",
		"… in the run (k/s) | 15.0 | failed |",
		"| 1 M committed offsets are loaded (s) | failed: lost xxx",
		"… | 0.30 |  |  | ≤ 1 | reached |",
		"| 500 topics × 10 partitions with leaders (s) |  | 0.05 |",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("%q is not in\n%s", want, text)
		}
	}
	if got := fmt.Sprint(failures(rs)); got != "[commits on gregor offsets on apache]" {
		t.Errorf("failed: %s", got)
	}
}

// Every figure has a row in the report, and every row belongs to a measurement.
func TestEveryMeasurementHasARow(t *testing.T) {
	lines := map[string]bool{}
	for _, r := range rows() {
		lines[r.work] = true
	}
	names := map[string]bool{"start": true} // this measurement uses no running server
	for _, w := range measurements() {
		if names[w.name] {
			t.Errorf("two measurements are named %s", w.name)
		}
		if names[w.name] = true; !lines[w.name] {
			t.Errorf("%s has no line", w.name)
		}
	}
	for name := range lines {
		if !names[name] {
			t.Errorf("a row is about %s, which is not a measurement", name)
		}
	}
}

func TestFiguresOfAGoBenchmark(t *testing.T) {
	f := benchmarkFigures("goos: linux\ncpu: x\nBenchmarkCrowd-2   \t       1\t60500000000 ns/op\t        17.90 %-core-steady\t 19990 heartbeats/s\nPASS\nok  \tx\t61.1s\n")
	if len(f) != 3 || f["%-core-steady"] != 17.9 || f["heartbeats/s"] != 19990 {
		t.Errorf("%v", f)
	}
}

// A measurement replaces its own rows in the page. The text and the rows of other measurements are kept.
func TestUpdatedReport(t *testing.T) {
	const (
		start = "# Benchmarks\n\n" + tableHead + "| 2,000 rec/s (ms) | 9 | `e2e`, 3 rounds |\n| … p99 (ms) | 9 |  |\n"
		rest  = "| idle | 7 | `idle` |\n\nSee `topics`.\n\n| other | table |\n|---|---|\n| a | `topics` |\n"
	)
	page := start + "| topics (s) | 9 | `topics -bytes 1`, 5 rounds |\n| … CPU (s) | 9 |  |\n| … outdated (s) | 9 |  |\n" + rest
	want := start + "| 500 topics × 10 partitions with leaders (s) |  | 0.05 |  |  | ≤ 0.5 | reached | `topics`, 1 round, " + machine() + " |\n" +
		"| … CPU (s) |  | 0.02 |  |  |  |  |  |\n" + rest + "\n" + tableHead +
		"| 3 replicas: 500 topics × 10 partitions with leaders (s) |  | 0.50 |  |  | ≤ 0.5 | reached | `replicated-topics`, 1 round, " + machine() + " |\n"
	b, rs := &bench{}, map[string]*result{}
	b.note(rs, "topics", "gregor", figures{"ready_s": .05, "cpu_s": .02}, nil)
	b.note(rs, "replicated-topics", "gregor", figures{"ready_s": .5}, nil)
	for range 2 { // the second time nothing changes
		if page = updated(page, blocks(b, rs)); page != want {
			t.Fatalf("got\n%s\nwant\n%s", page, want)
		}
	}
}
