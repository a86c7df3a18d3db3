package main

import (
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"maps"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// The measurements of old records need root, so they can be made and published without the others.
var updateOld = flag.Bool("update-old", false, `measure only old records, and replace only their part of the pages; rows that -only or -servers leave out keep their saved results`)

const oldHeading, oldPrefix = "\n## Old records\n", "old-"

// keptResults returns the saved results that are still valid: none of another machine, and none of another program.
func keptResults(file string, now setup) (*results, error) {
	rs, err := loadResults(file)
	if errors.Is(err, fs.ErrNotExist) {
		return &results{Setup: now, file: file}, nil
	}
	if err != nil {
		return nil, err
	}
	if rs.Setup.Program != now.Program {
		for _, columns := range rs.Series {
			delete(columns, gregor)
		}
		rs.Setup.Program, rs.Setup.Commit = now.Program, now.Commit
	}
	if rs.Setup != now {
		return nil, fmt.Errorf("the saved results had %+v, and this run has %+v: delete %s", rs.Setup, now, file)
	}
	return rs, nil
}

// splitOld returns the results of old records, and all others.
func (rs *results) splitOld() (old, others *results) {
	old, others = &results{Series: maps.Clone(rs.Series)}, &results{Series: maps.Clone(rs.Series)}
	for name := range rs.Series {
		if strings.HasPrefix(name, oldPrefix) {
			delete(others.Series, name)
		} else {
			delete(old.Series, name)
		}
	}
	return old, others
}

// oldTable returns a table with a line for each case and server.
func oldTable(rs *results) string {
	text := "| work | server | acknowledged, p50 (ms) | p99 (ms) | consumed, p99 (ms) | rate of the old records (" + diskShareUnit + ") |\n|---|---|---:|---:|---:|---:|\n"
	for i, m := range ofOldRecords().measurements {
		what := oldCases[i].what
		for _, column := range []string{gregor, kafka} {
			cells := make([]string, 4)
			for at, r := range m.rows {
				if cell := slices.Index([]string{"ack_p50_ms", "ack_p99_ms", "e2e_p99_ms", "disk_share"}, r.figure); cell >= 0 {
					cells[cell] = rs.cell(m, at, column)
				}
			}
			if cells[0] != "" {
				text += fmt.Sprintf("| %s | %s | %s |\n", what, strings.Replace(column, kafka, "Apache Kafka", 1), strings.Join(cells, " | "))
				what = ""
			}
		}
	}
	return text
}

const oldHeadlineStart = "\n- While new replicas copy "

// oldHeadline returns the note that follows headlineNotes, or "" if a server was not measured.
func oldHeadline(rs *results) string {
	p99 := rs.medians(figureRef{"old-replicas", "ack_p99_ms"}.find())
	if math.IsNaN(p99[kafka] + p99[gregor]) {
		return ""
	}
	return fmt.Sprintf("%s[old records](%s#old-records) from a slow disk without a throttle, the p99 of produce latency is %s ms, and Kafka's is %s ms (commit %s).",
		oldHeadlineStart, pageFile, number(p99[gregor], 3), number(p99[kafka], 3), rs.Setup.Commit)
}

// withOnlyOldReplaced returns the published pages and README.md, with the parts about old records from the rendered files.
func withOnlyOldReplaced(root string, rs *results, rendered map[string]string) (map[string]string, error) {
	files := map[string]string{}
	for _, name := range []string{pageFile, reportFile, "README.md"} {
		text, err := os.ReadFile(filepath.Join(root, name))
		if err != nil {
			return nil, err
		}
		files[name] = string(text)
	}
	for _, name := range []string{pageFile, reportFile} {
		parts := regexp.MustCompile(`(?s)(` + oldHeading + `.*?)(\n## .*?\n)`).FindStringSubmatch(rendered[name])
		section, nextHeading := parts[1], parts[2]
		before, after, found := strings.Cut(files[name], nextHeading)
		if !found {
			return nil, fmt.Errorf("%s has no section %q: make a complete run", name, strings.TrimSpace(nextHeading))
		}
		before, _, _ = strings.Cut(before, oldHeading)
		files[name] = before + section + nextHeading + after
	}
	notes := regexp.MustCompile(regexp.QuoteMeta(headlineNotes) + "(" + oldHeadlineStart + ".*)?")
	files["README.md"] = notes.ReplaceAllLiteralString(files["README.md"], headlineNotes+oldHeadline(rs))
	return files, nil
}
