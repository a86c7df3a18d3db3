package main

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// publishedFile contains the figures from which the pages are rendered. A complete run takes hours, so a later run may
// replace single measurements. Both servers of one measurement come from the same run, unless the pages mark them.
const publishedFile = "tests/bench/published.json"

// runs is the content of publishedFile, oldest first. Each measurement is in one run.
type runs []*results

func loadPublished(root string) (all runs, err error) {
	text, err := os.ReadFile(filepath.Join(root, publishedFile))
	if err == nil {
		err = json.Unmarshal(text, &all)
	}
	return all, err
}

// add makes the measurements of a new run replace the earlier ones.
func (all *runs) add(latest *results) {
	maps.DeleteFunc(latest.Series, func(name string, _ map[string]*series) bool { return !latest.has(name) })
	for _, earlier := range *all {
		maps.DeleteFunc(earlier.Series, func(name string, _ map[string]*series) bool { return latest.has(name) })
		if earlier.Setup == latest.Setup {
			maps.Copy(latest.Series, earlier.Series)
			earlier.Series = nil
		}
	}
	*all = slices.DeleteFunc(append(*all, latest), func(rs *results) bool { return len(rs.Series) == 0 })
}

// keepKafka gives a new run those figures of Apache Kafka that were measured in the same way on such a machine.
// The run then makes no rounds for them.
func (all runs) keepKafka(latest *results, stages []stage) {
	ofKafka := func(s setup) setup {
		return setup{Cores: s.Cores, System: s.System, Kafka: s.Kafka, Java: s.Java, Rounds: s.Rounds, MiB: s.MiB}
	}
	for _, rs := range all {
		for _, s := range stages {
			for _, m := range s.measurements {
				old := rs.Series[m.name][kafka]
				if old != nil && len(old.Rounds) > 0 && old.Failure == "" && ofKafka(rs.Setup) == ofKafka(latest.Setup) {
					*latest.series(m.name, kafka) = series{Rounds: old.Rounds, Seconds: old.Seconds, Kept: true}
				}
			}
		}
	}
}

const keptMark = "‡"

// mark returns the sign after a figure that is not what the pages say of all others, or "".
func (rs *results) mark(name, column string) string {
	if rs.series(name, column).Kept {
		return " " + keptMark
	}
	return ""
}

// legend explains the mark if a table has it.
func legend(table string) string {
	if !strings.Contains(table, keptMark) {
		return ""
	}
	return keptMark + " marks a figure of Kafka from an earlier run on such a machine, which compares less exactly.\n"
}

// merged returns the measurements of all runs.
func (all runs) merged() *results {
	out := &results{Series: map[string]map[string]*series{}, runs: all}
	for _, rs := range all {
		maps.Copy(out.Series, rs.Series)
	}
	return out
}

// table describes the setup of each run.
func (all runs) table() string {
	text := "| measurements | machine | servers | rounds |\n|---|---|---|---|\n"
	for i, rs := range slices.Backward(all) {
		which := names(slices.DeleteFunc(measurements(), func(m measurement) bool { return !rs.has(m.name) }))
		switch {
		case len(all) == 1:
			which = "all"
		case i == 0:
			which = "all others"
		}
		s := rs.Setup
		text += fmt.Sprintf("| %s | %s | %s | %d, of at most %d MiB |\n", which, s.machine(), s.servers(), s.Rounds, s.MiB)
	}
	return text
}

func (s setup) machine() string { return s.Cores + optional(", ", s.System) }

func (s setup) servers() string {
	return fmt.Sprintf("gregor at commit %s%s%s; Apache Kafka %s%s, with a heap of 1 GiB",
		s.Commit, optional(", built with Go ", s.Go), optional("; the earlier gregor is ", s.Earlier), s.Kafka, optional(" on ", s.Java))
}

func optional(prefix, value string) string {
	if value == "" {
		return ""
	}
	return prefix + value
}

// origins names the commits of some figures, with their machines.
func (all runs) origins(refs []figureRef) (out []string) {
	for _, rs := range slices.Backward(all) {
		if slices.ContainsFunc(refs, func(ref figureRef) bool { return rs.has(ref.name) }) {
			out = append(out, fmt.Sprintf("at commit %s on %s", rs.Setup.Commit, rs.Setup.Cores))
		}
	}
	return out
}
