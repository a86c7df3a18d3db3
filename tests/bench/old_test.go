package main

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

func TestGoalOfOldRecordsFollowsTheQuietLatency(t *testing.T) {
	rs := new(results)
	rs.series("old-return", gregor).add(figures{"ack_p99_ms": 11, "quiet_ack_p99_ms": 3, "e2e_p99_ms": 13.5, "quiet_e2e_p99_ms": 4, "disk_share": .7})
	wantParts(t, table(rs, measurements()), "| 3.00 (one round) | ≤ 2 × floor + 5: reached |", "| 4.00 (one round) | ≤ 2 × floor + 5: **missed** |", "≥ 0.8: **missed**")
}

func TestUpdateOfOldRecordsEqualsACompleteRun(t *testing.T) {
	render := func(rs *results) map[string]string {
		files, err := rendered(rs, nil, "# Title\n\n## Figures\n\n## Next\n")
		if err != nil {
			t.Fatal(err)
		}
		return files
	}
	others := func() *results { return new(results).with("idle", gregor, "kib_per_connection", 21) }
	withOld := func(rs *results, p99 float64) *results {
		rs.series("old-replicas", kafka).add(figures{"ack_p50_ms": 100, "ack_p99_ms": 900})
		rs.series("old-replicas", gregor).add(figures{"ack_p50_ms": 1, "ack_p99_ms": p99, "quiet_ack_p99_ms": 2})
		return rs
	}
	root := t.TempDir()
	for name, text := range render(withOld(others(), 500)) {
		file := filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	update, want := withOld(new(results), 7), render(withOld(others(), 7))
	got, err := withOnlyOldReplaced(root, update, render(update))
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{pageFile, reportFile, "README.md"} {
		if diff := cmp.Diff(want[name], got[name]); diff != "" || !strings.Contains(got[name], " 7.00 ") {
			t.Errorf("%s lacks the new figure, or differs: %s", name, diff)
		}
	}
}

func TestAnotherProgramKeepsOnlyKafkasResults(t *testing.T) {
	saved := &results{Setup: setup{Program: "first"}, file: filepath.Join(t.TempDir(), "results")}
	if err := saved.with("m", kafka, "ms", 1).with("m", gregor, "ms", 2).save(); err != nil {
		t.Fatal(err)
	}
	for program, columns := range map[string]int{"first": 2, "second": 1} {
		rs, err := keptResults(saved.file, setup{Program: program})
		if err != nil || len(rs.Series["m"]) != columns || rs.Series["m"][kafka] == nil {
			t.Errorf("%s program: %+v, %v", program, rs, err)
		}
	}
	if _, err := keptResults(saved.file, setup{Program: "first", Cores: "others"}); err == nil {
		t.Error("the results of another machine are kept")
	}
}

func TestLiveRecordsCountByTheirSendTime(t *testing.T) {
	at := time.UnixMilli
	l := &liveLoad{samples: []liveSample{{at(0), at(5000), at(5000)}, {at(10), at(11), at(12)}, {at(20), at(22), at(23)}, {at(30), at(930), at(940)}, {sent: at(40)}}}
	got, err := l.between(t.Context(), at(10), at(30))
	if diff := cmp.Diff(figures{"ack_p50_ms": 2, "ack_p99_ms": 900, "ack_max_ms": 900, "e2e_p99_ms": 910}, got); diff != "" {
		t.Error(diff, err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer cancel()
	if _, err := l.between(ctx, at(10), at(40)); err == nil {
		t.Error("a record that never arrives is ignored")
	}
}
