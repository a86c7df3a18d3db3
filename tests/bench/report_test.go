package main

import (
	"encoding/xml"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/gregorbroker/gregor/tests/rig/node"
)

func (rs *results) with(name, column, figure string, values ...float64) *results {
	for _, v := range values {
		rs.series(name, column).add(figures{figure: v})
	}
	return rs
}

func wantParts(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("%q is not in\n%s", part, text)
		}
	}
}

func TestTableHasMediansSpreadsAndVerdicts(t *testing.T) {
	const cpu = "cpu_s_per_gib"
	rs := new(results).with("small-batches", kafka, cpu, 30, 12, 18).with("small-batches", gregor, cpu, 2, 4, 3).with("small-batches", floor, cpu, 1.5, 1.5, 1.5)
	rs.with("topics", kafka, "ready_s", 1234.5).with("topics", gregor, "ready_s", .05).with("codecs-lz4", gregor, cpu, 1).with("tiered-s3", gregor, "download_MBps", 900)
	rs.with("production", kafka, "cpu_pct", 120).with("production", gregor, "cpu_pct", 60)
	rs.with("production", unsynced, "cpu_pct", 20).with("small-batches", unsynced, cpu, 2.5)
	rs.series("e2e", kafka).add(figures{"ack_p50_ms": 113, overloaded: 93})
	rs.series("idle-15k", kafka).add(figures{"cpu_pct": 197, "rate": 12})
	rs.series("commits", gregor).fail(errors.New("kbench | commits: exit status 1\nmore of it"))
	wantParts(t, table(rs, measurements()),
		"| 18.0 (12.0–30.0) | 3.00 (2.00–4.00) | 0.17 | 1.50 | 2.50 (one round) | ≤ 1.5 × floor with fsync off: **missed** | `small-batches` |",
		"| 0.50 |  | 20.0 (one round) | ≤ 1/3 of Kafka with fsync off: reached | `production` |",
		"| 1234 (one round) | 0.0500 (one round) |",
		"| ≤ 1.3 × floor with fsync off: not compared | `codecs-lz4` |",
		"from S3 (MB/s) |  |  |  | 900 (one round) |",
		"p50 (ms) | overloaded |",
		"of all nodes, of one core (%) | overloaded |",
		"| failed: kbench / commits: exit status 1 |")
	if got := rs.failures(); !slices.Equal(got, []string{"commits on gregor"}) {
		t.Errorf("failed: %q", got)
	}
}

func TestGoalsAllowForTheDisk(t *testing.T) {
	for _, c := range []struct {
		goal    goal
		medians figures
		want    string
	}{
		{syncedRate()[0], figures{gregor: 90, kafka: 200, disk: 100}, reached},
		{syncedRate()[0], figures{gregor: 80, kafka: 200, disk: 100}, missed},
		{syncedRate()[0], figures{gregor: 80, kafka: 70, disk: 100}, reached},
		{afterSyncs(3), figures{gregor: 7, earlier: 1, disk: 2}, reached},
		{afterSyncs(3), figures{gregor: 8, earlier: 1, disk: 2}, missed},
	} {
		if got := c.goal.verdict(c.medians); got != c.want {
			t.Errorf("%s with %v: %s, want %s", c.goal.text, c.medians, got, c.want)
		}
	}
}

func TestKeptFiguresAreMarked(t *testing.T) {
	old := &results{Setup: setup{Cores: "two"}}
	old.with("topics", kafka, "ready_s", 8, 8, 8).with("topics", gregor, "ready_s", 1, 1, 1).with("start", gregor, "ready_ms", 2, 2, 2)
	all := runs{old}
	same, other := &results{Setup: setup{Cores: "two"}}, &results{Setup: setup{Cores: "four"}}
	all.keepKafka(same, stages())
	all.keepKafka(other, stages())
	if other.has("topics") {
		t.Error("figures of another machine are kept")
	}
	all.add(same.with("topics", gregor, "ready_s", 4, 4, 4))
	text := table(all.merged(), measurements())
	wantParts(t, text, "leaders (s) | 8.00 ‡ | 4.00 |", "request (ms) |  | 2.00 |")
	wantParts(t, legend(text), "‡ marks")
}

func TestMissingAndOutdatedCausesAreReported(t *testing.T) {
	rs := new(results).with("idle", gregor, "kib_per_connection", 21).with("topics", gregor, "ready_s", .1).with("produce", gregor, "rss_mib", 101)
	causes := parseCauses("# name: comment\ntopics: outdated\nproduce: Large: very.\nconsume: not measured\n")
	want := "| name | figure | cause |\n|---|---|---|\n| `produce` | 101 MiB instead of ≤ 100 | Large: very. |\n| `idle` | 21.0 KiB instead of ≤ 20 | The cause is not known. |\n"
	if diff := cmp.Diff(want, missedGoals(rs, causes)); diff != "" {
		t.Error(diff)
	}
	if got := remarks(rs, causes); len(got) != 2 || !strings.HasPrefix(got[0], "idle has 21.0 KiB") || !strings.HasPrefix(got[1], "topics has missed no goal") {
		t.Errorf("remarks: %q", got)
	}
}

func TestOnlySelects(t *testing.T) {
	for only, want := range map[string]string{
		"consume":           "`consume`",
		"tiered":            "`tiered-s3`, `tiered-start`",
		"million, codecs-l": "`codecs-lz4`, `million`",
	} {
		stages, err := selected(only)
		var all []measurement
		for _, s := range stages {
			all = append(all, s.measurements...)
		}
		if got := names(all); got != want || err != nil {
			t.Errorf("-only %s: %s, %v; want %s", only, got, err, want)
		}
	}
	if _, err := selected("produce,absent"); err == nil {
		t.Error("an unknown name is accepted")
	}
}

func TestResumeMakesOnlyMissingRounds(t *testing.T) {
	var calls []string
	m := measurement{name: "m", kafka: afterWarmUp, run: func(_ *bench, sw node.Software) (figures, error) {
		if calls = append(calls, sw.Name); len(calls) == 5 {
			return nil, errors.New("lost")
		}
		return figures{"call": float64(len(calls))}, nil
	}}
	both, file := []node.Software{{Name: kafka}, {Name: gregor}}, filepath.Join(t.TempDir(), "results")
	if err := new(bench).measure(m, both, &results{file: file}); err != nil {
		t.Fatal(err)
	}
	if _, err := resumed(file, setup{Program: "another"}); err == nil {
		t.Error("a run is resumed with another program")
	}
	rs, err := resumed(file, setup{})
	if err == nil {
		err = new(bench).measure(m, both, rs)
	}
	if err != nil {
		t.Fatal(err)
	}
	// Call 1 is Kafka's warm-up, and call 5 has failed.
	got := [][]float64{rs.series("m", kafka).values("call"), rs.series("m", gregor).values("call")}
	if diff := cmp.Diff([][]float64{{2, 4, 6}, {3, 7, 8}}, got); diff != "" || rs.failures() != nil {
		t.Error(diff, rs.failures())
	}
}

// completeRun returns the files of a run in which each figure is 1, 2 and 3.
func completeRun(t *testing.T) map[string]string {
	t.Helper()
	rs := &results{Setup: setup{Commit: "abc123"}}
	for _, m := range slices.DeleteFunc(measurements(), func(m measurement) bool { return m.byName }) {
		for _, r := range m.rows {
			rs.with(m.name, kafka, r.figure, 1, 2, 3).with(m.name, gregor, r.figure, 1, 2, 3)
		}
	}
	files, err := rendered(runs{rs}.merged(), "# Title\n"+figuresBegin+"old\n"+figuresEnd+"text\n")
	if err != nil {
		t.Fatal(err)
	}
	return files
}

func TestSelectionHasTheNamedRows(t *testing.T) {
	rs := new(results).with("topics", kafka, "ready_s", 4, 5, 6).with("topics", gregor, "ready_s", 1, 2, 3)
	want := selectionHead + "| 500 topics × 10 partitions have leaders (s) | 5.00 (4.00–6.00) | 2.00 (1.00–3.00) |\n"
	if got, err := selection(rs, "produce topics:ready_s"); got != want || err != nil {
		t.Errorf("%v\n%s", err, got)
	}
	for _, wrong := range []string{"absent", "topics:ready_s,absent"} {
		if _, err := selection(rs, wrong); err == nil {
			t.Errorf("%s is accepted", wrong)
		}
	}
}

func TestKafkasWinsAndTiesAreListed(t *testing.T) {
	rs := new(results).with("idle", gregor, "kib_per_connection", 7)
	for _, figure := range []string{"cpu_s_per_gib", "MBps"} {
		rs.with("consume", kafka, figure, 4, 5, 6).with("consume", gregor, figure, 1, 2, 3)
	}
	rs.with("start", kafka, "ready_ms", 3, 5, 6).with("start", gregor, "ready_ms", 1, 2, 3)
	want := selectionHead + "| consume 1 KiB records: rate (MB/s) | 5.00 (4.00–6.00) | 2.00 (1.00–3.00) |\n" +
		"| start to an answered request (ms) | 5.00 (3.00–6.00) | 2.00 (1.00–3.00) |\n"
	if diff := cmp.Diff(want, kafkaWins(rs)); diff != "" {
		t.Error(diff)
	}
}

func TestKafkasWinsLabelAContinuedRow(t *testing.T) {
	rs := new(results).with("backlog-restart", kafka, "cached_MBps", 2).with("backlog-restart", gregor, "cached_MBps", 1)
	wantParts(t, kafkaWins(rs), "| a backlog in the page cache after a restart: rate (MB/s) |")
}

func TestFilesNameTheCommit(t *testing.T) {
	files := completeRun(t)
	for _, file := range []string{pageFile, reportFile, "README.md"} {
		wantParts(t, files[file], "at commit abc123")
	}
}

func TestEveryMeasurementIsPublished(t *testing.T) {
	byHand, err := os.ReadFile("README.md")
	if err != nil {
		t.Fatal(err)
	}
	files, seen := completeRun(t), map[string]bool{}
	for _, m := range measurements() {
		if seen[m.name] {
			t.Errorf("two measurements are named %s", m.name)
		}
		seen[m.name] = true
		part := "`" + m.name + "`"
		if !m.byName {
			part = m.rows[0].what + " (" + m.rows[0].unit + ") | 2.00 (1.00–3.00) |"
		}
		if !strings.Contains(files[reportFile]+string(byHand), part) {
			t.Errorf("RESULTS.md and README.md lack %s", part)
		}
	}
	for name := range parseCauses(causesText) {
		if !seen[name] {
			t.Errorf("causes.txt has %s, which is no measurement", name)
		}
	}
	if readme := files["README.md"]; strings.Count(readme, "| 2.00 | 2.00 |\n") != 3 || strings.Contains(readme, "\nold\n") || !strings.HasSuffix(readme, figuresEnd+"text\n") {
		t.Errorf("README.md is\n%s", readme)
	}
	for _, c := range charts() {
		var svg struct {
			Bars []struct{} `xml:"rect"`
		}
		if err := xml.Unmarshal([]byte(files["docs/reference/"+c.file()]), &svg); err != nil || len(svg.Bars) != 1+2*len(c.groups) {
			t.Errorf("%s has %d rectangles: %v", c.file(), len(svg.Bars), err)
		}
	}
}

func TestPagesShowThePublishedFigures(t *testing.T) {
	read := func(file string) string {
		text, err := os.ReadFile(filepath.Join("..", "..", file))
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	all, err := loadPublished("../..")
	if err != nil {
		t.Fatal(err)
	}
	files, err := rendered(all.merged(), read("README.md"))
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range files {
		if diff := cmp.Diff(want, read(name)); diff != "" {
			t.Errorf("%s is outdated; run go run ./tests/bench -render:\n%s", name, diff)
		}
	}
	for _, h := range headlineFigures {
		wantParts(t, files["README.md"], h.label)
	}
}

func TestLaterRunReplacesWholeMeasurements(t *testing.T) {
	at := func(commit string) *results { return &results{Setup: setup{Commit: commit}} }
	var all runs
	all.add(at("first").with("topics", kafka, "ready_s", 1).with("start", gregor, "ready_ms", 2))
	all.add(at("second").with("topics", gregor, "ready_s", 3))
	all.add(at("third").with("topics", gregor, "ready_s", 4))
	last := at("third").with("idle", gregor, "kib_per_connection", 5)
	last.series("start", gregor) // only looked at
	all.add(last)
	wantParts(t, table(all.merged(), measurements()), "leaders (s) |  | 4.00", "request (ms) |  | 2.00", "| 5.00")
	wantParts(t, all.table(), "| `idle`, `topics` |  | gregor at commit third;", "| all others |  | gregor at commit first;")
	if len(all) != 2 {
		t.Errorf("%d runs are kept, want 2", len(all))
	}
}
