package monitor

import (
	"context"
	"errors"
	"io"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
)

// maxBuffered is the most text, in bytes, that a request keeps in memory until the end of a pass.
const maxBuffered = 4 << 20

// writePage writes the metrics of the sources in the text format of Prometheus. It returns early if ctx ends.
//
// The format requires that all series of a metric, a family, follow each other. Sources add them in
// any order. So a pass calls the sources and buffers each family. If the text exceeds maxBuffered, the
// largest family is streamed, and other large families are postponed to the next pass.
func writePage(ctx context.Context, out io.Writer, sources []Source) error {
	w := &familyWriter{out: out, families: map[string]*family{}}
	p := &Page{ctx: ctx, text: w, beanNames: map[beanAttribute]nameAndHelp{}, results: map[string]any{}}
	for len(sources) > 0 {
		for i, s := range sources {
			w.source = i
			s(p)
			if p.ended() {
				return errors.Join(w.err, ctx.Err())
			}
		}
		var again []Source
		for _, i := range w.endPass() {
			again = append(again, sources[i])
		}
		sources = again
	}
	return w.err
}

type familyState int

const (
	buffered  familyState = iota // its text is written at the end of this pass
	streamed                     // its text is written as it is added
	postponed                    // its series are ignored in this pass
	written
)

// family is a metric with its series.
type family struct {
	state   familyState
	text    []byte // not written yet
	large   bool   // it was postponed with so much text that another attempt to buffer it is useless
	started bool   // the lines HELP and TYPE were added
	sources []int  // indexes of the sources that have added series in this pass
}

// familyWriter groups series by their family.
type familyWriter struct {
	out      io.Writer
	err      error // the first error of out
	families map[string]*family
	streamed *family // nil while all families fit into memory
	size     int     // bytes of the buffered families
	source   int     // index of the source that is running
}

// accepts reports whether series of a metric are needed in this pass.
func (w *familyWriter) accepts(name string) bool {
	f := w.families[name]
	if f == nil {
		f = &family{}
		w.families[name] = f
	}
	if n := len(f.sources); f.state != written && (n == 0 || f.sources[n-1] != w.source) {
		f.sources = append(f.sources, w.source)
	}
	if f.large && f.state == buffered {
		w.unbuffer(f)
	}
	return f.state == buffered || f.state == streamed
}

// add adds a series of a metric for which accepts has returned true.
func (w *familyWriter) add(name, help string, kind prometheus.ValueType, value float64, labels []Label) {
	f := w.families[name]
	before := len(f.text)
	if cap(f.text)-before < 256 { // append grows a large slice in small steps, which leaves much garbage
		f.text = slices.Grow(f.text, max(before, 256))
	}
	if !f.started {
		f.started = true
		f.text = append(f.text, "# HELP "+name+" "+escapeHelp.Replace(help)+"\n# TYPE "+name+" "+typeNames[kind]+"\n"...)
	}
	f.text = appendLabels(append(f.text, name...), labels)
	f.text = append(appendValue(append(f.text, ' '), value), '\n')
	if f.state == streamed {
		w.write(f.text)
		f.text = f.text[:0]
		return
	}
	if w.size += len(f.text) - before; w.size > maxBuffered {
		w.unbuffer(w.largest())
	}
}

func (w *familyWriter) largest() *family {
	largest := &family{}
	for _, f := range w.families {
		if f.state == buffered && len(f.text) > len(largest.text) {
			largest = f
		}
	}
	return largest
}

// unbuffer streams a family, or postpones it if another family is streamed. It writes nothing, because
// the running source may be a small one that holds a lock.
func (w *familyWriter) unbuffer(f *family) {
	w.size -= len(f.text)
	if w.streamed == nil {
		f.state, w.streamed = streamed, f
		return
	}
	*f = family{state: postponed, large: f.large || len(f.text) >= maxBuffered/4, sources: f.sources}
}

// endPass writes the complete families. It returns the indexes of the sources of the others.
func (w *familyWriter) endPass() (again []int) {
	if w.streamed != nil {
		w.write(w.streamed.text)
		*w.streamed = family{state: written}
	}
	for _, name := range slices.Sorted(maps.Keys(w.families)) {
		switch f := w.families[name]; f.state {
		case buffered:
			w.write(f.text)
			*f = family{state: written}
		case postponed:
			again = append(again, f.sources...)
			*f = family{large: f.large}
		}
	}
	w.streamed, w.size = nil, 0
	slices.Sort(again)
	return slices.Compact(again)
}

func (w *familyWriter) write(text []byte) {
	if w.err == nil {
		_, w.err = w.out.Write(text)
	}
}

var (
	typeNames   = map[prometheus.ValueType]string{prometheus.CounterValue: "counter", prometheus.GaugeValue: "gauge", prometheus.UntypedValue: "untyped"}
	escapeHelp  = strings.NewReplacer(`\`, `\\`, "\n", `\n`)
	escapeLabel = strings.NewReplacer(`\`, `\\`, "\n", `\n`, `"`, `\"`)
)

// appendLabels appends the labels in the order of their names, as the client libraries of Prometheus do.
func appendLabels(text []byte, labels []Label) []byte {
	if len(labels) == 0 {
		return text
	}
	sorted := append(make([]Label, 0, 8), labels...)
	slices.SortFunc(sorted, func(a, b Label) int { return strings.Compare(a.Name, b.Name) })
	separator := byte('{')
	for _, l := range sorted {
		text = append(append(append(text, separator), l.Name...), `="`...)
		text = append(append(text, escapeLabel.Replace(printable(l.Value))...), '"')
		separator = ','
	}
	return append(text, '}')
}

func appendValue(text []byte, v float64) []byte {
	if v == math.Trunc(v) && math.Abs(v) < 1e6 { // the same text as below, but faster
		return strconv.AppendInt(text, int64(v), 10)
	}
	return strconv.AppendFloat(text, v, 'g', -1, 64)
}
