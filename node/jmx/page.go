package jmx

import (
	"bufio"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// page has the series of one scrape, by the name of their metric.
type page map[string]*family

type family struct {
	metric
	hasSeveralKinds bool
	samples         []sample
}

type sample struct {
	*match
	value float64
}

// add adds the series of a match, if it has one and its value is a number.
func (p page) add(found *match, v Value) {
	s := &found.series
	if *s == (series{}) || v.Text != "" && !s.hasValue {
		return
	}
	if s.hasValue {
		v.Number = s.value
	}
	m := s.metric.Value()
	f := p[m.name]
	if f == nil {
		f = &family{metric: m}
		p[m.name] = f
	}
	f.hasSeveralKinds = f.hasSeveralKinds || f.kind != m.kind
	f.samples = append(f.samples, sample{found, v.Number * s.factor})
}

// write writes the text format of Prometheus. It leaves out a metric whose name is taken, because a page with a
// repeated metric is invalid, and returns an error for it. The writer keeps its own first error.
func (p page) write(out *bufio.Writer, n naming, s Selection) (err error) {
	for _, name := range slices.Sorted(maps.Keys(p)) {
		f := p[name]
		if n == reservedEndings && f.hasSeveralKinds {
			f.kind = "untyped"
		}
		if n == reservedEndings && f.kind == "counter" {
			f.name += "_total"
		}
		if slices.Contains(s.Taken, f.name) {
			err = fmt.Errorf("a rule gives the name %s, which the exporter itself uses: choose another name", f.name)
		} else if s.Wants(f.name) {
			f.write(out, n)
		}
	}
	return err
}

func (f *family) write(out *bufio.Writer, n naming) {
	out.WriteString("# HELP " + f.name + " " + escapeHelp.Replace(f.help) + "\n# TYPE " + f.name + " " + f.kind + "\n")
	distinct := f.firstOfEqualLabels()
	namesBeans := n == reservedEndings && len(distinct) < len(f.samples)
	if namesBeans {
		distinct = f.samples
	}
	for _, s := range distinct {
		labels := s.series.labels
		if namesBeans {
			labels = strings.TrimSuffix(`_objectname="`+escapeLabel.Replace(s.input)+`",`+labels, ",")
		}
		line := append(out.AvailableBuffer(), f.name...)
		if labels != "" {
			line = append(append(append(line, '{'), labels...), '}')
		}
		out.Write(append(strconv.AppendFloat(append(line, ' '), s.value, 'g', -1, 64), '\n'))
	}
}

func (f *family) firstOfEqualLabels() []sample {
	seen, distinct := make(map[string]bool, len(f.samples)), make([]sample, 0, len(f.samples))
	for _, s := range f.samples {
		if !seen[s.series.labels] {
			seen[s.series.labels] = true
			distinct = append(distinct, s)
		}
	}
	return distinct
}
