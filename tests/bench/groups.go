package main

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gregorbroker/gregor/tests/rig/node"
)

// members lets a new group with n members join. It measures the time `steady` without changes.
func members(mode string, n, partitions int, steady string) func(*bench, *node.Server) (figures, error) {
	return func(b *bench, s *node.Server) (figures, error) {
		f, err := b.onGroup(s, mode, partitions, "-n", fmt.Sprint(n), "-d", steady)
		if f["join_all_s"] < 0 || f["one_more_s"] < 0 {
			return nil, fmt.Errorf("the group does not settle: %v", f)
		}
		return f, err
	}
}

func commits(clients, inflight int) func(*bench, *node.Server) (figures, error) {
	return func(b *bench, s *node.Server) (figures, error) {
		return b.onGroup(s, "commits", 100, "-clients", fmt.Sprint(clients), "-inflight", fmt.Sprint(inflight), "-d", "2s")
	}
}

func (b *bench) onGroup(s *node.Server, mode string, partitions int, args ...string) (figures, error) {
	b.run++
	name := fmt.Sprint(roundTopics, b.run)
	common := []string{"-t", name, "-group", name, "-partitions", fmt.Sprint(partitions)}
	if _, err := b.kb(s, "create", common...); err != nil {
		return nil, err
	}
	return b.kb(s, mode, append(common, args...)...)
}

// loadOffsets commits a million offsets to a new server and restarts the server. It measures the time
// from the server's first answer until the server has returned the offsets of every group.
func loadOffsets(b *bench, sw node.Software) (figures, error) {
	s, err := node.Run(sw, map[string]string{"offsets.topic.num.partitions": "50"})
	if err != nil {
		return nil, err
	}
	defer s.Close()
	args := []string{"-n", "1000000"}
	if _, err := b.onGroup(s, "fill-offsets", 1000, args...); err != nil {
		return nil, err
	}
	if _, err := s.Term(time.Minute); err != nil {
		return nil, err
	}
	if err := s.Start(); err != nil {
		return nil, err
	}
	name := fmt.Sprint(roundTopics, b.run)
	return b.kb(s, "loaded", "-t", name, "-group", name, "-partitions", "1000", "-n", "1000000")
}

// largeGroup is a group that subscribes to a pattern. Another group has the same coordinator.
type largeGroup struct {
	members, topics, partitions int // the partitions of one topic
	perConnection               int
}

var oneCoordinator = map[string]string{"offsets.topic.num.partitions": "1"}

func (g largeGroup) onNode(b *bench, sw node.Software) (figures, error) {
	s, err := node.Run(sw, oneCoordinator)
	if err != nil {
		return nil, err
	}
	defer s.Close()
	return g.measure(func(mode string, args ...string) (figures, error) { return b.kb(s, mode, args...) })
}

// inThreeRacks gives each partition one replica, so that each is local in one rack.
func (g largeGroup) inThreeRacks(b *bench, sw node.Software) (figures, error) {
	c := &cluster{bench: b, zoned: true, settings: oneCoordinator}
	defer c.close()
	if err := c.start(sw); err != nil {
		return nil, err
	}
	if _, err := c.topic(); err != nil { // waits for all brokers
		return nil, err
	}
	return g.measure(c.kb, "-racks", strings.Join([]string{zoneOf(0), zoneOf(1), zoneOf(2)}, ","))
}

func (g largeGroup) measure(kb func(string, ...string) (figures, error), more ...string) (figures, error) {
	common := []string{"-t", "large", "-partitions", fmt.Sprint(g.partitions), "-rf", "1"}
	if _, err := kb("topics", append(common, "-n", fmt.Sprint(g.topics))...); err != nil {
		return nil, err
	}
	return kb("rebalance", slices.Concat(common, more, []string{
		"-n", fmt.Sprint(g.members), "-topics", fmt.Sprint(g.topics), "-per-connection", fmt.Sprint(g.perConnection), "-d", "10s",
	})...)
}

// rebalanceRows returns the rows of a largeGroup.
func rebalanceRows(group string, more ...row) []row {
	return append([]row{
		shows("one_more_s", group+": one more joins, and the moved partitions are owned again", "s", atMost(1)),
		shows("one_more_p99_ms", "… commits of another group meanwhile, p99", "ms", atMost(20)),
		shows("deployment_p99_ms", "… during a rolling deployment of five minutes", "ms", atMost(20)),
	}, more...)
}
