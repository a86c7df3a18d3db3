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

// measureGrowth is a mode of kbench. It prints a ratio for each request, whose name has underscores instead of spaces.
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
	cells, err := growth.Measure(ctx, growth.Cluster{Dial: dial, Address: o.firstBroker()}, growth.Sizes[at], o.leastCPU)
	for _, c := range cells {
		fmt.Printf("%s=%.2f ", strings.ReplaceAll(c.Request, " ", "_"), c.Large/c.Small)
	}
	fmt.Println()
	return err
}

// leastCPU returns the servers' CPU seconds for one call, in the cheapest of some rounds. The others include background work.
func (o options) leastCPU(send func() error) (float64, error) {
	const rounds, perRound = 5, 30
	least := math.Inf(1)
	for range rounds {
		before := cpu(o.pid)
		for range perRound {
			if err := send(); err != nil {
				return 0, err
			}
		}
		least = min(least, (cpu(o.pid)-before)/perRound)
	}
	return least, nil
}
