package monitor

import (
	"cmp"
	"slices"

	"github.com/gregorbroker/gregor/internal/fair"
)

// candidate is a group whose series may be left out.
type candidate struct {
	name       string
	lastCommit int64 // ms; 0 if it is unknown
	rank       int   // among the groups of the same fair.Family
}

// shownGroups are the candidates that get series. The zero value shows all.
type shownGroups struct {
	names   map[string]bool
	omitted int
}

// selectGroups keeps the candidates that have committed last. The families of names take turns, so that an
// application that invents groups cannot hide the lag of another one that has crashed.
func selectGroups(all []candidate, limit int) shownGroups {
	if len(all) <= limit {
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
	shown := shownGroups{map[string]bool{}, len(all) - limit}
	for _, c := range all[:limit] {
		shown.names[c.name] = true
	}
	return shown
}

func (s shownGroups) has(name string) bool { return s.omitted == 0 || s.names[name] }

func (s shownGroups) addOmitted(p *Page, kind string) {
	p.Own("gregor_metrics_groups_omitted", "Groups of the kind consumer or share whose lag is left out because of gregor.metrics.groups.max.",
		float64(s.omitted), Label{"kind", kind})
}
