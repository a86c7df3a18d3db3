package main

import (
	"fmt"
	"slices"
	"strings"
)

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
