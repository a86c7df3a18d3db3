package monitor

import (
	"cmp"
	"slices"
	"time"

	"github.com/gregorbroker/gregor/internal/fair"
)

const (
	// idleAfter is the time without a commit after which a group without members may be abandoned.
	idleAfter = 10 * time.Minute
	// idleOffsetsPerGroup, times the limit for groups, limits the offsets of idle groups. An offset has three series.
	idleOffsetsPerGroup = 20
)

// candidate is a group whose series may be left out.
type candidate struct {
	name        string
	lastCommit  int64 // ms; 0 if it is unknown
	idleOffsets int   // the number of its offsets if it has not committed for idleAfter
	rank        int   // among the groups of the same fair.Family
}

// shownGroups are the candidates that get series. The zero value shows all.
type shownGroups struct {
	names   map[string]bool
	omitted int
}

// selectGroups keeps the candidates that have committed last. The families of names take turns, so that an
// application that invents groups cannot hide the lag of another one that has crashed. For the same reason, the first
// group of a family may have any number of offsets.
func selectGroups(all []candidate, limit int) shownGroups {
	offsetsLeft, idleOffsets := int64(limit)*idleOffsetsPerGroup, int64(0)
	for _, c := range all {
		idleOffsets += int64(c.idleOffsets)
	}
	if len(all) <= limit && idleOffsets <= offsetsLeft {
		return shownGroups{}
	}
	order := func(a, b candidate) int {
		return cmp.Or(cmp.Compare(a.rank, b.rank), cmp.Compare(b.lastCommit, a.lastCommit), cmp.Compare(a.name, b.name))
	}
	slices.SortFunc(all, order)
	sizes := map[string]int{}
	for i := range all {
		family := fair.Family(all[i].name)
		all[i].rank = sizes[family]
		sizes[family]++
	}
	slices.SortFunc(all, order)
	shown := shownGroups{map[string]bool{}, len(all)}
	for _, c := range all {
		var cost int64
		if c.rank > 0 {
			cost = int64(c.idleOffsets)
		}
		if len(shown.names) < limit && cost <= offsetsLeft {
			shown.names[c.name] = true
			shown.omitted--
			offsetsLeft -= cost
		}
	}
	return shown
}

func (s shownGroups) has(name string) bool { return s.omitted == 0 || s.names[name] }

func (s shownGroups) addOmitted(p *Page, kind string) {
	p.Own("gregor_metrics_groups_omitted", "Groups of the kind consumer or share whose lag is left out because of gregor.metrics.groups.max.",
		float64(s.omitted), Label{"kind", kind})
}
