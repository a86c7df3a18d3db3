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
	text := report(b, rs)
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

// A measurement that was made without the others replaces its rows in the report. The rows of all
// other measurements are kept.
func TestUpdatedReport(t *testing.T) {
	old := "# Benchmarks\n\n| work |\n|---|\n| 2,000 rec/s: acknowledged, p50 (ms) | 9 |\n| … p99 (ms) | 9 |\n" +
		"| 500 topics × 10 partitions with leaders (s) | 9 |\n| … CPU (s) | 9 |\n| program | 7 |\n\nThe end.\n"
	b := &bench{}
	for range 2 { // the second time nothing is added
		rs := map[string]*result{}
		b.note(rs, "topics", "gregor", figures{"ready_s": .05, "cpu_s": .02}, nil)
		b.note(rs, "replicated-topics", "gregor", figures{"ready_s": .5}, nil)
		old = updated(old, rs, "today")
	}
	want := "# Benchmarks\n\n| work |\n|---|\n| 2,000 rec/s: acknowledged, p50 (ms) | 9 |\n| … p99 (ms) | 9 |\n" +
		"| 500 topics × 10 partitions with leaders (s) |  | 0.05 |  |  | ≤ 0.5 | reached |\n| … CPU (s) |  | 0.02 |  |  |  |  |\n| program | 7 |\n" +
		"| 3 replicas: 500 topics × 10 partitions with leaders (s) |  | 0.50 |  |  | ≤ 0.5 | reached |\n" +
		"\nMeasured again separately since then:\n- replicated-topics: today\n- topics: today\n\nThe end.\n"
	if old != want {
		t.Errorf("got\n%s\nwant\n%s", old, want)
	}
}
