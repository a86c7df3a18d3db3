package main

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
)

// row is one figure of a measurement.
type row struct {
	figure, what, unit string
	floor              string // the name of the floor's figure, if it is another one
	goals              []goal
}

func shows(figure, what, unit string, goals ...goal) row {
	return row{figure: figure, what: what, unit: unit, goals: goals}
}

// withFloor names the floor's figure. If the measurement has no function for the floor, it is one of gregor's figures.
func (r row) withFloor(figure string) row {
	r.floor = figure
	return r
}

// goal is a bound for gregor's median. If `of` names a column, the bound is a multiple of that column's median.
// A time or a rate gets only such a relative bound, because an absolute one holds on only one machine.
type goal struct {
	text  string
	of    string
	bound float64
	extra float64 // is added to a multiple
	syncs int     // so many times the disk's figure are added too
	least bool
	judge string // the column that must reach the goal, if it is not gregor's
	other *goal  // suffices too
}

func (g goal) column() string { return cmp.Or(g.judge, gregor) }

func atMost(v float64) goal  { return goal{text: fmt.Sprint("≤ ", v), bound: v} }
func atLeast(v float64) goal { return goal{text: fmt.Sprint("≥ ", v), bound: v, least: true} }

func partOfKafka(divisor int) goal {
	return goal{text: fmt.Sprintf("≤ 1/%d of Kafka", divisor), of: kafka, bound: 1 / float64(divisor)}
}

// times makes the bound a multiple of a column.
func (g goal) times(column string) goal {
	g.text, g.of = g.text+" × "+strings.Replace(column, kafka, "Kafka", 1), column
	return g
}

// plus adds a constant, in the row's unit, to a multiple of a column.
func (g goal) plus(extra float64) goal {
	g.text, g.extra = fmt.Sprint(g.text, " + ", extra), extra
	return g
}

// plusSyncs adds the time of some syncs to a multiple of a column.
func (g goal) plusSyncs(n int) goal {
	g.text, g.syncs = fmt.Sprintf("%s + %d × fsync", g.text, n), n
	return g
}

// withoutFsync makes a goal one for gregor.fsync.enable=false.
func (g goal) withoutFsync() goal {
	g.text, g.judge = g.text+" with fsync off", unsynced
	return g
}

func (g goal) or(other goal) goal {
	g.text, g.other = g.text+" or "+other.text, &other
	return g
}

const reached, missed, unknown = "reached", "**missed**", "not compared"

func (g goal) verdict(medians figures) string {
	v, bound := medians[g.column()], g.bound
	if g.of != "" {
		bound = bound*medians[g.of] + g.extra
	}
	if g.syncs > 0 {
		bound += float64(g.syncs) * medians[disk]
	}
	switch {
	case g.other != nil && g.other.verdict(medians) == reached:
		return reached
	case math.IsNaN(v) || math.IsNaN(bound):
		return unknown
	case g.least && v >= bound, !g.least && v <= bound:
		return reached
	default:
		return missed
	}
}

// overloaded is the figure with which a measurement says that the server did not keep up with a fixed rate.
const overloaded = "overloaded"

// kafkaOverloaded reports whether Kafka's figures mainly show the length of a queue. They are then not compared.
func (rs *results) kafkaOverloaded(m measurement) bool {
	s := rs.series(m.name, kafka)
	return middle(s.values(overloaded)) > 0 || middle(s.values("rate")) < .8*m.rate
}

// values returns the figures of a cell, one for each round.
func (rs *results) values(m measurement, r row, column string) []float64 {
	switch {
	case column == kafka && rs.kafkaOverloaded(m):
		return nil
	case column != floor || r.floor == "":
		return rs.series(m.name, column).values(r.figure)
	case m.floor == nil:
		column = gregor
	}
	return rs.series(m.name, column).values(r.floor)
}

func (rs *results) medians(m measurement, r row) figures {
	f := figures{}
	for _, column := range []string{kafka, gregor, unsynced, earlier, floor, disk} {
		f[column] = middle(rs.values(m, r, column))
	}
	return f
}

// table returns the rows of those measurements that were made, with their goals, or "". The tool prints it.
func table(rs *results, of []measurement) string { return tableOf(rs, of, true) }

// extraColumn is a column that a table has only if one of its measurements has figures for it.
type extraColumn struct{ name, title string }

func (rs *results) extraColumns(of []measurement) []extraColumn {
	all := []extraColumn{{unsynced, "gregor, fsync off"}, {earlier, "earlier gregor"}, {disk, "disk alone"}}
	return slices.DeleteFunc(all, func(c extraColumn) bool {
		return !slices.ContainsFunc(of, func(m measurement) bool { return rs.series(m.name, c.name).made() })
	})
}

// tableOf has a column for the goals only if withGoals is set.
func tableOf(rs *results, of []measurement, withGoals bool) (text string) {
	extra := rs.extraColumns(of)
	line := func(figures, goals, name string) string {
		if withGoals {
			figures += " | " + goals
		}
		return "| " + figures + " | " + name + " |\n"
	}
	for _, m := range of {
		if !rs.has(m.name) {
			continue
		}
		for i, r := range m.rows {
			medians, name := rs.medians(m, r), ""
			var goals []string
			for _, g := range r.goals {
				goals = append(goals, g.text+": "+g.verdict(medians))
			}
			if i == 0 {
				name = "`" + m.name + "`"
			}
			figures := fmt.Sprintf("%s (%s) | %s | %s | %s | %s", r.what, r.unit, rs.cell(m, i, kafka), rs.cell(m, i, gregor),
				number(medians[gregor]/medians[kafka], 2), rs.cell(m, i, floor))
			for _, c := range extra {
				figures += " | " + rs.cell(m, i, c.name)
			}
			text += line(figures, strings.Join(goals, "; "), name)
		}
	}
	if text == "" {
		return ""
	}
	titles := "work | Apache Kafka | gregor | gregor ÷ Kafka | floor"
	for _, c := range extra {
		titles += " | " + c.title
	}
	return line(titles, "goal", "name") + line("---"+strings.Repeat(" | ---:", 4+len(extra)), "---", "---") + text
}

// cell returns the median and the spread of a measurement's i-th row. Its first row also has the error.
func (rs *results) cell(m measurement, i int, column string) (text string) {
	v := rs.values(m, m.rows[i], column)
	switch median := number(middle(v), 3); {
	case column == kafka && rs.kafkaOverloaded(m):
		text = overloaded
	case len(v) == 1:
		text = median + " (one round)"
	case len(v) > 1 && len(v) < pageRounds:
		text = fmt.Sprintf("%s (two rounds: %s, %s)", median, number(v[0], 3), number(v[1], 3))
	case len(v) > 1 && slices.Min(v) == slices.Max(v):
		text = median
	case len(v) > 1:
		text = fmt.Sprintf("%s (%s–%s)", median, number(slices.Min(v), 3), number(slices.Max(v), 3))
	}
	if text != "" {
		text += rs.mark(m.name, column)
	}
	if why := rs.series(m.name, column).Failure; why != "" && i == 0 {
		text = strings.TrimSpace(text + " failed: " + why)
	}
	return text
}

// number formats a figure with some significant digits, and all digits before the point. NaN is "".
func number(v float64, digits int) string {
	switch {
	case math.IsNaN(v) || math.IsInf(v, 0):
		return ""
	case v == 0:
		return "0"
	}
	return fmt.Sprintf("%.*f", max(0, digits-1-int(math.Floor(math.Log10(math.Abs(v))))), v)
}
