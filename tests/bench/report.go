package main

import (
	"flag"
	"fmt"
	"math"
	"os"
	"slices"
	"strings"
)

// result has the figures of a measurement by software and name, with one value per
// round.
type result struct {
	values map[string]map[string][]float64
	failed map[string]string // the error of the last round, by software
}

func resultOf(rs map[string]*result, work string) *result {
	if rs[work] == nil {
		rs[work] = &result{values: map[string]map[string][]float64{}, failed: map[string]string{}}
	}
	return rs[work]
}

// fail records why a measurement has no figures.
func fail(rs map[string]*result, work, software string, err error) {
	why, _, _ := strings.Cut(strings.TrimSpace(err.Error()), "\n")
	if most := 160; len(why) > most {
		why = why[:most] + "…"
	}
	resultOf(rs, work).failed[software] = strings.ReplaceAll(why, "|", "/")
}

// failures returns the measurements that failed at least once.
func failures(rs map[string]*result) (out []string) {
	for name, r := range rs {
		for software := range r.failed {
			out = append(out, name+" on "+software)
		}
	}
	slices.Sort(out)
	return out
}

func add(rs map[string]*result, name, software string, f figures) {
	r := resultOf(rs, name)
	if r.values[software] == nil {
		r.values[software] = map[string][]float64{}
	}
	for k, v := range f {
		r.values[software][k] = append(r.values[software][k], v)
	}
}

// median returns the median of a figure, or NaN if it was not measured.
func median(rs map[string]*result, work, software, figure string) float64 {
	r := rs[work]
	if r == nil || len(r.values[software][figure]) == 0 {
		return math.NaN()
	}
	return middle(slices.Clone(r.values[software][figure]))
}

// middle sorts values and returns their median.
func middle(v []float64) float64 {
	slices.Sort(v)
	if n := len(v); n%2 == 0 {
		return (v[n/2-1] + v[n/2]) / 2
	}
	return v[len(v)/2]
}

// row is one row of the table: a figure of a measurement and its goal. `goal` describes the goal in
// words. The function `met` reports whether the goal is reached. Its arguments are the medians of
// Kafka, gregor and the floor.
type row struct {
	work, figure, what, unit string
	digits                   int
	floor                    string // the name of the floor's figure, or ""
	goal                     string
	met                      func(kafka, gregor, floor float64) bool
}

func rows() []row {
	quarter := func(k, g, _ float64) bool { return g <= k/4 }
	atMost := func(limit float64) func(_, g, _ float64) bool {
		return func(_, g, _ float64) bool { return g <= limit }
	}
	ofFloor := func(f float64) func(_, g, fl float64) bool { return func(_, g, fl float64) bool { return g <= f*fl } }
	return append([]row{
		{"produce", "cpu_s_per_gib", "produce 1 KiB, acks=all, idempotent: CPU", "s/GiB", 3, "in_cpu_s_per_gib", "≤ 1/4 of Kafka", quarter},
		{"produce", "cpu_s_per_gib", "… against the floor", "s/GiB", 3, "in_cpu_s_per_gib", "≤ 1.15 × floor", ofFloor(1.15)},
		{"produce", "MBps", "… rate", "MB/s", 0, "in_MBps", "", nil},
		{"produce", "rss_mib", "… memory afterwards", "MiB", 0, "", "≤ 100", atMost(100)},
		{"produce-lz4", "cpu_s_per_gib", "produce 1 KiB, lz4: CPU", "s/GiB", 3, "", "≤ 1/4 of Kafka", quarter},
		{"produce-100b", "cpu_s_per_gib", "produce 100 bytes: CPU", "s/GiB", 3, "", "≤ 1/4 of Kafka", quarter},
		{"produce-100b", "krec_s", "… rate", "krec/s", 0, "", "", nil},
		{"consume", "cpu_s_per_gib", "consume 1 KiB: CPU", "s/GiB", 3, "out_cpu_s_per_gib", "≤ 1.3 × floor", ofFloor(1.3)},
		{"consume", "MBps", "… rate", "MB/s", 0, "out_MBps", "", nil},
		{"consume-min-bytes", "MBps", "consume one partition with fetch.min.bytes = 1 MiB", "MB/s", 0, "", "", nil},
		{"e2e", "ack_p50_ms", "2,000 rec/s: acknowledged, p50", "ms", 3, "", "≤ 0.15", atMost(.15)},
		{"e2e", "ack_p99_ms", "… p99", "ms", 2, "", "≤ 1", atMost(1)},
		{"e2e", "ack_p999_ms", "… p99.9", "ms", 2, "", "≤ 3", atMost(3)},
		{"e2e", "e2e_p50_ms", "… consumed, p50", "ms", 3, "", "", nil},
		{"e2e", "e2e_p99_ms", "… consumed, p99", "ms", 2, "", "", nil},
		{"e2e", "cpu_pct", "… of one core", "%", 1, "", "≤ 10", atMost(10)},
		{"topics", "ready_s", "500 topics × 10 partitions with leaders", "s", 2, "", "≤ 0.5", atMost(.5)},
		{"topics", "cpu_s", "… CPU", "s", 2, "", "", nil},
		{"idle", "kib_per_connection", "10,000 idle connections, each", "KiB", 1, "", "≤ 20", atMost(20)},
		{"start", "format_ms", "format a folder", "ms", 0, "", "", nil},
		{"start", "ready_ms", "start to an answered request", "ms", 0, "", "≤ 30 with formatting", atMost(30)},
		{"start", "idle_mib", "memory some seconds after the start", "MiB", 1, "", "≤ 25", atMost(25)},
	}, slices.Concat(realLoadRows(), groupRows(), logRows(), quorumRows(), partitionRows(), replicatedRows(), transactionRows(), shareRows(), streamsRows(), tieredRows())...)
}

// tableHead begins each table of measurements. The last column is filled in a measurement's first row only.
const tableHead = "| work | Apache Kafka | gregor | gregor ÷ Kafka | floor | goal | | measurement |\n|---|---:|---:|---:|---:|---|---|---|\n"

// block has the rows of one measurement, each with its line end.
type block struct{ name, rows string }

// blocks returns the rows of all measurements that were made.
func blocks(b *bench, rs map[string]*result) (out []block) {
	told := map[string]bool{}
	for _, r := range rows() {
		cells := line(rs, r, told)
		switch last := len(out) - 1; {
		case cells == "":
		case last >= 0 && out[last].name == r.work:
			out[last].rows += cells + "  |\n"
		default:
			out = append(out, block{r.work, cells + " " + method(r.work, len(rs[r.work].values["gregor"][r.figure])) + " |\n"})
		}
	}
	if info, err := os.Stat(b.gregor); err == nil && wanted("program") {
		mb, verdict := float64(info.Size())/1e6, "missed"
		if mb <= 30 {
			verdict = "reached"
		}
		jars := folderMB(b.home.Libs())
		out = append(out, block{"program", fmt.Sprintf("| program (MB; Kafka: jars, without a JVM) | %s | %s | %s |  | ≤ 30 | %s | `program` |\n",
			number(jars, 0), number(mb, 1), number(mb/jars, 2), verdict)})
	}
	return out
}

// method returns the cell with a measurement's name, the flags that changed its size, its rounds and the machine.
func method(name string, rounds int) string {
	command := name
	flag.Visit(func(f *flag.Flag) {
		if f.Name == "bytes" || f.Name == "pairs" && name == "busy" || f.Name == "move" && name == "replicated-move" {
			command += fmt.Sprintf(" -%s %s", f.Name, f.Value)
		}
	})
	if rounds == 1 {
		return fmt.Sprintf("`%s`, 1 round, %s", command, machine())
	}
	return fmt.Sprintf("`%s`, %d rounds, %s", command, rounds, machine())
}

// report returns one table with all measurements that were made.
func report(measured []block) string {
	text := tableHead
	for _, b := range measured {
		text += b.rows
	}
	return text
}

// line returns a row of the table without its last cell, or "" if gregor was not measured. If a
// measurement failed, its first row has the error.
func line(rs map[string]*result, r row, told map[string]bool) string {
	k, g, fl := median(rs, r.work, "apache", r.figure), median(rs, r.work, "gregor", r.figure), math.NaN()
	if r.floor != "" {
		fl = median(rs, "floor", "floor", r.floor)
		if math.IsNaN(fl) { // the measurement has made its own floor
			fl = median(rs, r.work, "gregor", r.floor)
		}
	}
	cell := func(software string, v float64) string {
		why := ""
		if res := rs[r.work]; res != nil {
			why = res.failed[software]
		}
		switch {
		case !math.IsNaN(v) || why == "":
			return number(v, r.digits)
		case told[r.work+software]:
			return "failed"
		default:
			told[r.work+software] = true
			return "failed: " + why
		}
	}
	kafka, gregor := cell("apache", k), cell("gregor", g)
	if gregor == "" {
		return ""
	}
	verdict := ""
	if r.met != nil && (!math.IsNaN(k) || !strings.Contains(r.goal, "Kafka")) {
		verdict = "missed"
		if r.met(k, g, fl) {
			verdict = "reached"
		}
	}
	return fmt.Sprintf("| %s (%s) | %s | %s | %s | %s | %s | %s |", r.what, r.unit, kafka, gregor, number(g/k, 2), number(fl, r.digits), r.goal, verdict)
}

func number(v float64, digits int) string {
	if math.IsNaN(v) || math.IsInf(v, 0) {
		return ""
	}
	return fmt.Sprintf("%.*f", digits, v)
}
