package registry

import (
	"slices"
	"strings"
)

const (
	contextLines = 4
	// maxLines limits the lines of a text or a difference on a page.
	maxLines = 5000
	// maxCells limits the table of align. Larger changes appear as one removal and one addition.
	maxCells = 2 << 20
)

// line is a line of a difference.
type line struct {
	mark byte // '+', '-' or ' '
	text string
}

func marked(mark byte, texts []string) (lines []line) {
	for _, text := range texts {
		lines = append(lines, line{mark, text})
	}
	return lines
}

func splitLines(text string) []string { return strings.Split(strings.TrimSuffix(text, "\n"), "\n") }

// same ignores a final comma, which a line of JSON gets when another follows.
func same(a, b string) bool { return strings.TrimSuffix(a, ",") == strings.TrimSuffix(b, ",") }

// difference returns the changed lines with some lines around them.
func difference(older, newer string) (shown []line) {
	a, b := splitLines(older), splitLines(newer)
	head, tail := 0, 0
	for head < min(len(a), len(b)) && same(a[head], b[head]) {
		head++
	}
	for head+tail < min(len(a), len(b)) && same(a[len(a)-1-tail], b[len(b)-1-tail]) {
		tail++
	}
	all := slices.Concat(marked(' ', b[:head]), align(a[head:len(a)-tail], b[head:len(b)-tail]), marked(' ', b[len(b)-tail:]))
	next := 0
	for i, l := range all {
		if slices.ContainsFunc(all[max(0, i-contextLines):min(len(all), i+contextLines+1)], func(near line) bool { return near.mark != ' ' }) {
			if i > next {
				shown = append(shown, line{' ', "…"})
			}
			shown, next = append(shown, l), i+1
		}
	}
	return shown
}

// align keeps a longest common subsequence.
func align(a, b []string) (lines []line) {
	width := len(b) + 1
	if len(a) > maxCells/width {
		return append(marked('-', a), marked('+', b)...)
	}
	common := make([]uint16, (len(a)+1)*width) // of a[i:] and b[j:]
	for i := range slices.Backward(a) {
		for j := range slices.Backward(b) {
			at := i*width + j
			if common[at] = max(common[at+1], common[at+width]); same(a[i], b[j]) {
				common[at] = common[at+width+1] + 1
			}
		}
	}
	i, j := 0, 0
	for i < len(a) && j < len(b) {
		switch at := i*width + j; {
		case same(a[i], b[j]):
			lines, i, j = append(lines, line{' ', b[j]}), i+1, j+1
		case common[at+width] >= common[at+1]:
			lines, i = append(lines, line{'-', a[i]}), i+1
		default:
			lines, j = append(lines, line{'+', b[j]}), j+1
		}
	}
	return slices.Concat(lines, marked('-', a[i:]), marked('+', b[j:]))
}
