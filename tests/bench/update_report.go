package main

import (
	"fmt"
	"slices"
	"strings"
)

// updated returns an existing report with new rows for the measurements in results. Rows that the
// report does not have yet are added at the end of the table. The list below the table says when and
// with which commit these measurements were made. The last parameter is the text for this list.
func updated(report string, results map[string]*result, made string) string {
	lines, told := strings.Split(report, "\n"), map[string]bool{}
	after := map[string]int{} // the line after the latest row of a measurement
	for _, r := range rows() {
		row := strings.TrimSuffix(line(results, r, told), "\n")
		if row == "" {
			continue
		}
		label := row[:strings.Index(row, " | ")+3]
		at := slices.IndexFunc(lines[after[r.work]:], func(l string) bool { return strings.HasPrefix(l, label) })
		switch {
		case at >= 0:
			at += after[r.work]
			lines[at] = row
		case after[r.work] > 0:
			at = after[r.work]
			lines = slices.Insert(lines, at, row)
		default:
			at = endOfTable(lines)
			lines = slices.Insert(lines, at, row)
		}
		after[r.work] = at + 1
	}
	for name := range after {
		lines = setDate(lines, name, made)
	}
	return strings.Join(lines, "\n")
}

// endOfTable returns the index after the last row of the first table.
func endOfTable(lines []string) int {
	first := slices.IndexFunc(lines, func(l string) bool { return strings.HasPrefix(l, "|") })
	if first < 0 {
		return len(lines)
	}
	n := slices.IndexFunc(lines[first:], func(l string) bool { return !strings.HasPrefix(l, "|") })
	if n < 0 {
		return len(lines)
	}
	return first + n
}

const madeAlone = "Measured again separately since then:"

// setDate adds or replaces the line with the date of a measurement that was made without the others.
func setDate(lines []string, name, made string) []string {
	prefix := "- " + name + ": "
	if at := slices.IndexFunc(lines, func(l string) bool { return strings.HasPrefix(l, prefix) }); at >= 0 {
		lines[at] = prefix + made
		return lines
	}
	at := slices.Index(lines, madeAlone)
	if at < 0 {
		at = endOfTable(lines) + 1
		lines = slices.Insert(lines, endOfTable(lines), "", madeAlone)
	}
	next := at + 1
	for next < len(lines) && strings.HasPrefix(lines[next], "- ") && lines[next] < prefix {
		next++
	}
	return slices.Insert(lines, next, fmt.Sprint(prefix, made))
}
