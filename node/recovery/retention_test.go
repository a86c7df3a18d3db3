package recovery

import (
	"strings"
	"testing"
	"time"
)

func TestRetentionIsSuspendedUnlessTheOwnLogIsRecent(t *testing.T) {
	for name, c := range map[string]struct {
		dir      string
		age      time.Duration
		adopt    []string
		suspends bool
	}{
		"the own log":    {"/own", maxCurrentAge, nil, false},
		"an old own log": {"/own", maxCurrentAge + time.Second, nil, true},
		"an adoption":    {"/own", 0, []string{"/own"}, true},
		"a recent copy":  {"/other", 0, nil, true},
	} {
		o := options(t)
		o.Adopt = c.adopt
		if c.dir != "/own" {
			o.From = []string{c.dir}
		}
		putNode(t, o.FS, c.dir, "c", 1, logOf(t, o.Now.Add(-c.age).UnixMilli(), 1))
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
