package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/tests/rig/growth"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// ofGrowth runs the table of package growth by CPU time. It has a row for each size.
func ofGrowth() measurement {
	m := measurement{name: "growth", subject: limits, run: growEachSize, kafka: noRound}
	for _, size := range growth.Sizes {
		what := fmt.Sprintf("from %d to %d %s: CPU of a request", size.Small, size.Small*growth.Factor, size.Name)
		m.rows = append(m.rows, shows(figureOf(size), what, "×", atMost(growth.Limit)))
	}
	return m
}

func figureOf(size growth.Size) string { return strings.ReplaceAll(size.Name, " ", "_") }

func growEachSize(b *bench, sw node.Software) (figures, error) {
	f := figures{}
	for _, size := range growth.Sizes {
		ratios, err := b.grow(sw, size)
		if err != nil {
			return nil, err
		}
		for _, request := range slices.Sorted(maps.Keys(ratios)) {
			f[figureOf(size)] = max(f[figureOf(size)], ratios[request])
			if ratios[request] > growth.Limit {
				fmt.Printf("%s grows with %s: %.1f times\n", request, size.Name, ratios[request])
			}
		}
	}
	return f, nil
}

// grow returns the ratio of each request.
func (b *bench) grow(sw node.Software, size growth.Size) (figures, error) {
	var nodes node.Cluster
	defer func() { b.shared.removeLater(nodes...) }()
	for range 2 {
		// A second voter would have to be a super user, to whom no ACL applies.
		first, err := nodes.Add(sw, node.Place{}, growth.Properties())
		if err == nil {
			_, err = nodes.Add(sw, node.Place{ID: 2, Roles: "broker", Controller: first}, growth.Properties())
		}
		if err != nil {
			return nil, err
		}
	}
	if err := nodes.Start(); err != nil {
		return nil, err
	}
	var pids []string
	for _, s := range nodes {
		pids = append(pids, fmt.Sprint(s.PID()))
	}
	leaders := nodes[0].Addr() + "," + nodes[2].Addr()
	return b.exec("growth", "-grow", size.Name, "-b", leaders, "-pid", strings.Join(pids, ","))
}
