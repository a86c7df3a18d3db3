package main

import (
	"context"
	"fmt"
	"math"
	"net"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/tests/rig/growth"
)

// measureGrowth is a mode of kbench, for which -b names the brokers 1 of two clusters. It prints a ratio for each
// request, whose name has underscores instead of spaces.
func measureGrowth(ctx context.Context, o options) error {
	at := slices.IndexFunc(growth.Sizes, func(s growth.Size) bool { return s.Name == o.grow })
	if at < 0 {
		return fmt.Errorf("-grow: there is no size %q", o.grow)
	}
	ctx, cancel := context.WithTimeout(ctx, retryLimit)
	defer cancel()
	dial := func(ctx context.Context, address string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", address)
	}
	first, second, _ := strings.Cut(o.addr, ",")
	small, large := growth.Cluster{Dial: dial, Address: first}, growth.Cluster{Dial: dial, Address: second}
	cells, err := growth.Measure(ctx, small, large, growth.Sizes[at], o.compareCPU)
	for _, c := range cells {
		if c.Limit == growth.Limit { // the exceptions are for counts
			fmt.Printf("%s=%.2f ", strings.ReplaceAll(c.Request, " ", "_"), c.Large/c.Small)
		}
	}
	fmt.Println()
	return err
}

// compareCPU returns the servers' CPU seconds for one call of each function, in the cheapest of some turns. The other
// turns include background work.
func (o options) compareCPU(small, large func() error) (ofSmall, ofLarge float64, _ error) {
	const turns, perTurn = 10, 12
	least := [2]float64{math.Inf(1), math.Inf(1)}
	for range turns {
		for i, send := range []func() error{small, large} {
			before := cpu(o.pid)
			for range perTurn {
				if err := send(); err != nil {
					return 0, 0, err
				}
			}
			least[i] = min(least[i], (cpu(o.pid)-before)/perTurn)
		}
	}
	return least[0], least[1], nil
}
