package main

import (
	"context"
	"fmt"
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
	// Waking a thread on another core can cost more than the request, and the scheduler places each server differently.
	if err := shareOneCore(o.pid); err != nil {
		return err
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

// compareCPU returns the servers' CPU seconds for one call of each function, as the median of some turns. A turn
// costs more with background work.
func (o options) compareCPU(small, large func() error) (ofSmall, ofLarge float64, _ error) {
	const turns, perTurn = 15, 8
	var seconds [2][turns]float64
	for turn := range turns {
		for i, send := range []func() error{small, large} {
			before := cpu(o.pid)
			for range perTurn {
				if err := send(); err != nil {
					return 0, 0, err
				}
			}
			seconds[i][turn] = (cpu(o.pid) - before) / perTurn
		}
	}
	slices.Sort(seconds[0][:])
	slices.Sort(seconds[1][:])
	return seconds[0][turns/2], seconds[1][turns/2], nil
}
