package telemetry

import (
	"slices"
	"strings"
	"testing"
)

// The names and attributes of all series take a limited amount of memory, and the memory of a client that is
// removed can be used again.
func TestTextsAreBounded(t *testing.T) {
	c := clients{byID: map[[16]byte]*instance{}}
	text := strings.Repeat("x", maxText)
	series := slices.Repeat([]Series{{Name: text, Attributes: slices.Repeat([][2]string{{text, text}}, maxAttributes)}}, maxSeriesPerClient)
	keep := func(id byte) int {
		c.get([16]byte{id}, Client{}, 0)
		c.keep([16]byte{id}, series)
		return len(c.byID[[16]byte{id}].series)
	}
	for id := range byte(100) {
		keep(id)
	}
	kept := 0
	for _, i := range c.byID {
		for _, s := range i.series {
			kept += s.size()
		}
	}
	if kept > maxSeriesBytes || kept < maxSeriesBytes-series[0].size() {
		t.Errorf("%d bytes are kept", kept)
	}
	if n := keep(99); n != 0 {
		t.Errorf("%d series are kept above the limit", n)
	}
	c.remove([16]byte{0})
	if n := keep(99); n != maxSeriesPerClient {
		t.Errorf("%d series are kept after a client was removed", n)
	}
}
