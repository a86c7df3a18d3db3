package runcmd

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
)

// registryRoute leads from the registry's only address to one node.
type registryRoute struct {
	node  int    // 0 while all nodes are down
	close func() // closes the port and its connections
}

// routeRegistry acts as a load balancer. Otherwise a fault of a leader would also strike the registry in some runs.
func (s *session) routeRegistry() error {
	node := healthiest(s.running(), slices.Concat(s.cutLinks, s.slowLinks), s.registry.node)
	if node == s.registry.node {
		return nil
	}
	if s.registry.node != 0 {
		s.registry.close()
	}
	s.registry = registryRoute{}
	if node == 0 {
		return nil
	}
	listener, err := s.relay.listen(1, s.registryAddress(1))
	if err != nil {
		return fmt.Errorf("the schema registry cannot listen: %w", err)
	}
	ctx, cancel := context.WithCancel(s.relay.ctx)
	s.registry = registryRoute{node, func() {
		listener.Close()
		cancel()
	}}
	go acceptAll(listener, func(client net.Conn) { connect(ctx, s.cluster, client, s.registryAddress(node), copyBytes) })
	return nil
}

func (s *session) registryAddress(node int) string {
	_, address, _ := strings.Cut(s.cluster.Addresses(node).Registry, "://")
	return address
}

// healthiest returns the running node with the fewest faulty links, or 0. The present node wins a tie.
func healthiest(running []int, faulty []link, present int) (best int) {
	faults := map[int]int{}
	for _, l := range faulty {
		faults[l.node]++
		faults[l.peer]++
	}
	for _, node := range running {
		winsTie := faults[node] == faults[best] && node == present
		if best == 0 || faults[node] < faults[best] || winsTie {
			best = node
		}
	}
	return best
}
