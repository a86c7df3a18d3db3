package recovery

import (
	"strings"
	"testing"
	"time"
)

func TestRetentionIsSuspendedUnlessTheOwnLogIsRecent(t *testing.T) {
	aged := func(age time.Duration, topics int) []byte {
		return logOf(t, options(t).Now.Add(-age).UnixMilli(), topics)
	}
	for name, c := range map[string]struct {
		own, other []byte
		adopt      []string
		suspends   bool
	}{
		"the own log":                 {own: aged(maxCurrentAge, 1)},
		"a copy of the own log":       {own: aged(0, 1), other: aged(0, 1), suspends: true},
		"an old own log":              {own: aged(maxCurrentAge+time.Second, 1), suspends: true},
		"an adoption":                 {own: aged(0, 1), adopt: []string{"/own"}, suspends: true},
		"only a copy":                 {other: aged(0, 1), suspends: true},
		"a copy with another history": {own: aged(0, 2), other: aged(time.Minute, 1), suspends: true},
	} {
		o := options(t)
		o.Adopt = c.adopt
		if c.own != nil {
			putNode(t, o.FS, "/own", "c", 1, c.own)
		}
		if c.other != nil {
			o.From = []string{"/other"}
			putNode(t, o.FS, "/other", "c", 2, c.other)
		}
		for run := range 2 { // the second run finds the own log of the first
			var said strings.Builder
			must(t, Run(o, &said))
			stored := (&plan{image: ownCopy(o).image}).suspendsRetention()
			if stored != c.suspends || strings.Contains(said.String(), "are suspended") != c.suspends {
				t.Errorf("%s, run %d: suspended=%v\n%s", name, run, stored, &said)
			}
		}
	}
}
