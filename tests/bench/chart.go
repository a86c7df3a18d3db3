package main

import (
	"fmt"
	"html"
	"math"
)

// chart is a bar chart with one group of bars for each of some rows. Each group has a scale of its own.
type chart struct {
	name, title string
	groups      []barGroup
}

type barGroup struct {
	label string
	figureRef
}

// charts returns the charts of the page.
func charts() []chart {
	cpu := func(label, name string) barGroup { return barGroup{label, figureRef{name, "cpu_s_per_gib"}} }
	return []chart{
		{"cpu", "CPU time of the servers for one GiB", []barGroup{
			cpu("produce, large batches", "produce"), cpu("4 KiB batches, 1,000 partitions", "small-batches-1000"), cpu("gzip", "codecs-gzip"),
			cpu("zstd", "codecs-zstd"), cpu("consume", "consume"), cpu("produce, three replicas", "replicated-produce"),
		}},
		{"latency", "Time until a record is acknowledged", []barGroup{
			{"one node, p50", figureRef{"e2e", "ack_p50_ms"}}, {"one node, p99", figureRef{"e2e", "ack_p99_ms"}},
			{"three replicas, p50", figureRef{"replicated-latency", "ack_p50_ms"}}, {"three replicas, p99", figureRef{"replicated-latency", "ack_p99_ms"}},
			{"2,000 consumers, p99", figureRef{"fan-out", "ack_p99_ms"}},
		}},
		{"pauses", "Time without service", []barGroup{
			{"start", figureRef{"start", "ready_ms"}}, {"start after kill -9", figureRef{"recovery", "served_s"}},
			{"a broker of three is killed", figureRef{"replicated-kill", "broker_ms"}}, {"… with 15,000 partitions", figureRef{"kill-15k", "broker_ms"}},
		}},
	}
}

func (c chart) file() string { return "benchmarks-" + c.name + ".svg" }

// svg draws the chart on a white card, so that its contrast does not depend on the colours of the page around it.
func (c chart) svg(rs *results) string {
	const width, left, longest, barStep, groupGap = 760, 250, 330, 19, 12
	bars := []struct{ column, name, colour string }{{kafka, "Apache Kafka", "#e08a1e"}, {gregor, "gregor", "#1f6feb"}, {floor, "floor", "#8c959f"}}
	title, y := html.EscapeString(c.title), 52
	body := fmt.Sprintf(`<text x="16" y="30"><tspan font-size="16" font-weight="bold">%s.</tspan> Shorter is better; each group has its own scale.</text>`+"\n", title)
	for _, g := range c.groups {
		m, r := g.find()
		medians, most := rs.medians(m, r), 0.0
		for _, v := range medians {
			if v > most {
				most = v
			}
		}
		if most == 0 {
			continue
		}
		body += fmt.Sprintf(`<text x="%d" y="%d" text-anchor="end">%s</text>`+"\n", left-10, y+13, html.EscapeString(g.label))
		for _, bar := range bars {
			if v := medians[bar.column]; !math.IsNaN(v) {
				length := max(1, int(v/most*longest))
				body += fmt.Sprintf(`<rect x="%d" y="%d" width="%d" height="16" fill="%s"/><text x="%d" y="%d">%s %s %s</text>`+"\n",
					left, y, length, bar.colour, left+length+6, y+13, bar.name, number(v, 3), html.EscapeString(r.unit)+rs.mark(m.name, bar.column))
				y += barStep
			}
		}
		y += groupGap
	}
	return fmt.Sprintf(`<svg xmlns="http://www.w3.org/2000/svg" width="%[1]d" height="%[2]d" viewBox="0 0 %[1]d %[2]d" font-family="sans-serif" font-size="13" fill="#1f2328">`+
		"\n<title>%[3]s</title>\n"+`<rect width="%[1]d" height="%[2]d" rx="8" fill="#fff"/>`+"\n%[4]s</svg>\n", width, y+4, title, body)
}
