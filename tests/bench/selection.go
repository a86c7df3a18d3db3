package main

import (
	"fmt"
	"slices"
	"strings"
)

// The page for users has a selection of the rows, without floors and goals.

const selectionHead = "| work | Apache Kafka | gregor |\n|---|---:|---:|\n"

// selection returns a table of those rows of a list that were measured, or "". An entry of the list is the name of a
// measurement, or has the form name:figure,figure.
func selection(rs *results, list string) (text string, err error) {
	all := measurements()
	for entry := range strings.FieldsSeq(list) {
		name, only, _ := strings.Cut(entry, ":")
		at := slices.IndexFunc(all, func(m measurement) bool { return m.name == name })
		if at < 0 {
			return "", fmt.Errorf("page.md: there is no measurement %s", name)
		}
		wanted, found := strings.Split(only, ","), 0
		for i, r := range all[at].rows {
			if only != "" && !slices.Contains(wanted, r.figure) {
				continue
			}
			if found++; rs.has(name) {
				text += rs.comparison(all[at], i, r.what)
			}
		}
		if found < len(wanted) {
			return "", fmt.Errorf("page.md: %s lacks one of the figures %s", name, only)
		}
	}
	if text == "" {
		return "", nil
	}
	return selectionHead + text, nil
}

// comparison returns the line for a measurement's i-th row.
func (rs *results) comparison(m measurement, i int, what string) string {
	return fmt.Sprintf("| %s (%s) | %s | %s |\n", what, m.rows[i].unit, rs.cell(m, i, kafka), rs.cell(m, i, gregor))
}

// rateUnits are the units of a complete run in which more is better.
var rateUnits = []string{"MB/s", "krec/s", "k/s", "1/s", "k", diskShareUnit}

// kafkaWins returns a table of the rows in which Kafka's best round is at least as good as gregor's worst.
// It searches all rows, so that the selection cannot hide one.
func kafkaWins(rs *results) (text string) {
	for _, m := range measurements() {
		var work string // a row that begins with "…" continues the last row that does not
		for i, r := range m.rows {
			if !strings.HasPrefix(r.what, "…") {
				work, _, _ = strings.Cut(r.what, ":")
			}
			lower, higher := rs.values(m, r, gregor), rs.values(m, r, kafka) // if gregor wins
			if slices.Contains(rateUnits, r.unit) {
				lower, higher = higher, lower
			}
			if len(lower) == 0 || len(higher) == 0 || slices.Max(lower) < slices.Min(higher) {
				continue
			}
			text += rs.comparison(m, i, strings.Replace(r.what, "…", work+":", 1))
		}
	}
	if text == "" {
		return "This run has none.\n"
	}
	return selectionHead + text
}
