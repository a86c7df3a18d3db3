package main

import (
	_ "embed"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// pageText is the page without the figures of a run. Each line that begins with @ is replaced: see pageLine.
//
//go:embed page.md
var pageText string

// reportText is the same for the file with all results.
//
//go:embed report.md
var reportText string

//go:embed causes.txt
var causesText string

const pageFile, reportFile = "docs/reference/benchmarks.md", "tests/bench/RESULTS.md"

// figuresBegin and figuresEnd enclose the part of README.md that headlines returns.
const figuresBegin, figuresEnd = "<!-- figures: go run ./tests/bench -render -->\n", "<!-- end of figures -->\n"

// publish adds a run, which may be nil, to publishedFile. It then writes the page, its charts, the report and the figures
// of README.md, and prints the missed goals and whatever else needs a person's attention.
func publish(root string, latest *results) error {
	readme, err := os.ReadFile(filepath.Join(root, "README.md"))
	if err != nil {
		return err
	}
	all, err := loadPublished(root)
	if err != nil {
		return err
	}
	if latest != nil {
		all.add(latest)
		if err := saveJSON(filepath.Join(root, publishedFile), all); err != nil {
			return err
		}
	}
	rs, causes := all.merged(), parseCauses(causesText)
	files, err := rendered(rs, string(readme))
	if err != nil {
		return err
	}
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(root, name), []byte(text), 0o644); err != nil {
			return err
		}
	}
	fmt.Print("\n", missedGoals(rs, causes))
	for _, line := range remarks(rs, causes) {
		fmt.Fprintln(os.Stderr, "bench:", line)
	}
	return nil
}

// rendered returns the text of each file, by its path from the root.
func rendered(rs *results, readme string) (map[string]string, error) {
	files := map[string]string{}
	for file, template := range map[string]string{pageFile: pageText, reportFile: reportText} {
		for line := range strings.Lines(template) {
			text, err := pageLine(rs, line)
			if err != nil {
				return nil, err
			}
			files[file] += text
		}
	}
	for _, c := range charts() {
		files["docs/reference/"+c.file()] = c.svg(rs)
	}
	before, rest, _ := strings.Cut(readme, figuresBegin)
	_, after, found := strings.Cut(rest, figuresEnd)
	if !found {
		return nil, fmt.Errorf("README.md needs the line %q, and later %q", figuresBegin, figuresEnd)
	}
	files["README.md"] = before + figuresBegin + headlines(rs) + figuresEnd + after
	return files, nil
}

func pageLine(rs *results, line string) (string, error) {
	if !strings.HasPrefix(line, "@") {
		return line, nil
	}
	word, argument, _ := strings.Cut(strings.TrimSpace(line), " ")
	switch word {
	case "@setup":
		return rs.runs.table(), nil
	case "@marks":
		return legend(table(rs, measurements())), nil
	case "@table":
		return tableOf(rs, slices.DeleteFunc(measurements(), func(m measurement) bool { return m.subject != argument }), false), nil
	case "@rows":
		return selection(rs, argument)
	case "@kafka-wins":
		return kafkaWins(rs), nil
	case "@old-table":
		return oldTable(rs), nil
	case "@absent":
		if absent := slices.DeleteFunc(measurements(), func(m measurement) bool { return m.byName || rs.has(m.name) }); len(absent) > 0 {
			return "There are no figures of " + names(absent) + ".\n", nil
		}
		return "", nil
	case "@chart":
		for _, c := range charts() {
			if c.name == argument {
				return fmt.Sprintf("![%s](%s)\n", c.title, c.file()), nil
			}
		}
	}
	return "", fmt.Errorf("page.md or report.md: unknown line %q", line)
}

// parseCauses reads lines of the form "measurement: cause". A line that begins with # is a comment.
func parseCauses(text string) map[string]string {
	causes := map[string]string{}
	for line := range strings.Lines(text) {
		if name, cause, ok := strings.Cut(line, ":"); ok && !strings.HasPrefix(line, "#") {
			causes[name] = strings.TrimSpace(cause)
		}
	}
	return causes
}

// missedBy returns the goals that a measurement has missed, each with what was measured.
func missedBy(rs *results, m measurement) (out []string) {
	for _, r := range m.rows {
		medians := rs.medians(m, r)
		for _, g := range r.goals {
			if g.verdict(medians) != missed {
				continue
			}
			got := number(medians[g.column()], 3) + " " + r.unit
			if g.of != "" {
				got = number(medians[g.column()]/medians[g.of], 3) + " ×"
			}
			out = append(out, got+" instead of "+g.text)
		}
	}
	return out
}

func missedGoals(rs *results, causes map[string]string) (text string) {
	for _, m := range measurements() {
		if goals := missedBy(rs, m); len(goals) > 0 {
			cause := causes[m.name]
			if cause == "" {
				cause = "The cause is not known."
			}
			text += fmt.Sprintf("| `%s` | %s | %s |\n", m.name, strings.Join(goals, "; "), cause)
		}
	}
	if text == "" {
		return "This run has missed no goal.\n"
	}
	return "| name | figure | cause |\n|---|---|---|\n" + text
}

// remarks returns the causes that are missing or outdated, and the loads that were too high for Kafka.
func remarks(rs *results, causes map[string]string) (out []string) {
	for _, m := range measurements() {
		switch goals := missedBy(rs, m); {
		case len(goals) > 0 && causes[m.name] == "":
			out = append(out, fmt.Sprintf("%s has %s, and no cause: add it to tests/bench/causes.txt", m.name, goals[0]))
		case len(goals) == 0 && causes[m.name] != "" && len(rs.series(m.name, gregor).Rounds) > 0 && !lacksUnsynced(rs, m):
			out = append(out, m.name+" has missed no goal: remove its cause from tests/bench/causes.txt")
		}
		if slower := m.name + "-slow"; rs.kafkaOverloaded(m) && len(rs.series(slower, kafka).Rounds) == 0 {
			out = append(out, m.name+" overloads Apache Kafka: the page needs a row "+slower+" with a lower rate")
		}
	}
	return out
}

// lacksUnsynced reports whether a measurement has goals for gregor without fsync, but no figures for them.
func lacksUnsynced(rs *results, m measurement) bool {
	return !m.skips(unsynced, 0) && !rs.series(m.name, unsynced).made()
}

// figureRef names a row: a measurement and one of its figures.
type figureRef struct{ name, figure string }

// find panics if there is no such row. The references are constants, and a test resolves all of them.
func (ref figureRef) find() (measurement, row) {
	all := measurements()
	m := all[slices.IndexFunc(all, func(m measurement) bool { return m.name == ref.name })]
	return m, m.rows[slices.IndexFunc(m.rows, func(r row) bool { return r.figure == ref.figure })]
}

// headlineFigures are the rows of README's table. Each label must be clear without the rows that surround it in the benchmarks.
var headlineFigures = []struct {
	figureRef
	label string
}{
	{figureRef{"production", "cpu_pct"}, "Three secured nodes under load: CPU use, relative to one core"},
	{figureRef{"production", "rss_mib"}, "Three secured nodes under load: memory"},
	{figureRef{"replicated-kill", "broker_ms"}, "Longest write pause after `kill -9` of a broker"},
}

// headlines returns README's table of figures, and the line that says where they were measured.
func headlines(rs *results) string {
	var refs []figureRef
	text := fmt.Sprintf("| measurement | Apache Kafka %s | gregor |\n|---|---:|---:|\n", rs.runs[len(rs.runs)-1].Setup.Kafka)
	for _, h := range headlineFigures {
		refs = append(refs, h.figureRef)
		m, r := h.find()
		if v := rs.medians(m, r); !math.IsNaN(v[kafka] + v[gregor]) {
			text += fmt.Sprintf("| %s (%s) | %s | %s |\n", h.label, r.unit, number(v[kafka], 3)+rs.mark(m.name, kafka), number(v[gregor], 3)+rs.mark(m.name, gregor))
		}
	}
	return text + fmt.Sprintf("\nMeasured %s. Both servers have their defaults, so only gregor syncs records before it acknowledges them. [Benchmarks](%s) describes the method, the longer pause when a machine dies, and where Kafka wins.\n",
		strings.Join(rs.runs.origins(refs), "; "), pageFile) + legend(text)
}
