package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/rig/node"
)

// failover kills the leader of three controllers several times. It measures the time until the quorum
// has another leader. At the moment of the kill a client also requests a new topic, and failover
// measures the time until this topic is created.
func failover(_ *bench, sw node.Software) (figures, error) {
	kills := 20
	if sw.Name == kafka {
		kills = 5 // each takes several seconds
	}
	var nodes node.Cluster
	_, err := nodes.Format(append(node.Controllers(3, false), node.Brokers(1)...), nil, sw)
	defer nodes.Close()
	if err != nil {
		return nil, err
	}
	if err := nodes.StartInOrder(); err != nil {
		return nil, err
	}
	ctrls, broker := nodes[:3], nodes[3]
	cl, err := kgo.NewClient(kgo.SeedBrokers(broker.Addr()))
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	var elected, created []float64
	for i := range kills {
		e, c, err := kill(kadm.NewClient(cl), ctrls, fmt.Sprintf("kill-%d", i))
		if err != nil {
			return nil, err
		}
		elected, created = append(elected, e), append(created, c)
	}
	slices.Sort(elected)
	slices.Sort(created)
	f := figures{"elected_ms": elected[len(elected)/2], "created_ms": created[len(created)/2],
		"elected_max_ms": elected[len(elected)-1], "created_max_ms": created[len(created)-1]}
	return f, nil
}

// kill waits until all voters follow the leader. Then it kills the leader and starts it again.
func kill(adm *kadm.Client, ctrls node.Cluster, topic string) (elected, created float64, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	leads, err := settled(ctx, ctrls)
	if err != nil {
		return 0, 0, err
	}
	rest := ctrls.Without(leads)
	begin := time.Now()
	if err := leads.Kill(); err != nil {
		return 0, 0, err
	}
	done := make(chan error, 1)
	go func() {
		_, err := adm.CreateTopic(ctx, 1, 1, nil, topic)
		created = time.Since(begin).Seconds() * 1e3
		done <- err
	}()
	for next := (*node.Server)(nil); next == nil && ctx.Err() == nil; {
		next, _ = node.Leads(ctx, rest...)
	}
	elected = time.Since(begin).Seconds() * 1e3
	if err := <-done; err != nil {
		return 0, 0, err
	}
	return elected, created, leads.Start()
}

// settled waits until all voters have caught up with the leader.
func settled(ctx context.Context, ctrls []*node.Server) (*node.Server, error) {
	for ctx.Err() == nil {
		leads, q := node.Leads(ctx, ctrls...)
		if leads == nil {
			continue
		}
		if !slices.ContainsFunc(ctrls, func(s *node.Server) bool { return q.Voters[s.ID()] < q.HighWatermark }) {
			return leads, nil
		}
	}
	return nil, fmt.Errorf("the quorum does not settle: %w", ctx.Err())
}

// metadataCommits changes a topic's configuration many times, with one commit each.
func metadataCommits(b *bench, s *node.Server) (figures, error) {
	n := "30000"
	if s.Name() == kafka {
		n = "7000" // takes about as long
	}
	topic, err := b.newTopic(s)
	if err != nil {
		return nil, err
	}
	return b.exec("changes", "-b", s.Controller(), "-pid", fmt.Sprint(s.PID()), "-t", topic, "-n", n, "-inflight", "256")
}
