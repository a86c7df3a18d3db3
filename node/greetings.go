package node

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/internal/backoff"
	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/protocol/apikey"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// A node with only the controller role needs no connection of another node until it is elected. So it could seem in sync while its
// name still leads to its former address. Each node therefore connects once to each such controller that registers.
// Brokers learn the same from their heartbeats.

const (
	// greetingTime is the longest wait for greetings, because Apache Kafka sends none. Kubernetes caches names for 30 s.
	greetingTime = 35 * time.Second
	// maxGreeters bounds the memory for the ids that clients of the controller listener claim.
	maxGreeters = 10_000
	// linkClientID is followed by the node's id in the client id of its requests to controllers.
	linkClientID = "gregor-broker-"
)

// greetings records the nodes that have connected to the controller listeners.
type greetings struct {
	conn.Handler
	began time.Time

	mu       sync.Mutex // guards the fields below
	from     map[ids.NodeID]bool
	complete bool
}

func newGreetings(h conn.Handler) *greetings {
	return &greetings{Handler: h, began: time.Now(), from: map[ids.NodeID]bool{}}
}

// Handle implements conn.Handler.
func (g *greetings) Handle(call *conn.Call) {
	if text, ok := strings.CutPrefix(call.Header.ClientID, linkClientID); ok && call.Header.Key == apikey.ApiVersions {
		id, err := strconv.ParseInt(text, 10, 32)
		g.mu.Lock()
		if err == nil && len(g.from) < maxGreeters {
			g.from[ids.NodeID(id)] = true
		}
		g.mu.Unlock()
	}
	g.Handler.Handle(call)
}

// awaited reports whether greetings may be missing.
func (g *greetings) awaited() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return !g.complete && time.Since(g.began) < greetingTime
}

// missing returns those of the nodes that have not connected. If there are none, the wait is over.
func (g *greetings) missing(nodes []ids.NodeID) []ids.NodeID {
	g.mu.Lock()
	defer g.mu.Unlock()
	nodes = slices.DeleteFunc(nodes, func(id ids.NodeID) bool { return g.from[id] })
	g.complete = g.complete || len(nodes) == 0
	return nodes
}

// greetedByAll returns an error while a running node has not connected to this controller.
func (n *Node) greetedByAll(ctx context.Context) error {
	if !n.greetings.awaited() {
		return nil
	}
	running, err := n.runningNodes(ctx, n.cfg.Values.Timeouts().QuorumFetch)
	if err != nil {
		return fmt.Errorf("the active controller does not answer: %w", err)
	}
	if missing := n.greetings.missing(running); len(missing) > 0 {
		return fmt.Errorf("this controller still waits for a connection from %s: "+
			"its name may still resolve to its old address",
			ids.NameNodes("node", missing))
	}
	return nil
}

// runningNodes returns the other nodes that have fetched the metadata log within a time.
// There are none if this node may not describe the quorum.
func (n *Node) runningNodes(ctx context.Context, within time.Duration) (running []ids.NodeID, _ error) {
	ctx, cancel := context.WithTimeout(ctx, probeTime)
	defer cancel()
	req := kmsg.NewPtrDescribeQuorumRequest()
	req.Version = 1
	req.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: ids.MetadataTopic, Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}}}}
	resp, err := n.links.Probes.Do(ctx, req)
	r, ok := resp.(*kmsg.DescribeQuorumResponse)
	if !ok || len(r.Topics) != 1 || len(r.Topics[0].Partitions) != 1 {
		return nil, err
	}
	p := r.Topics[0].Partitions[0]
	if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
		return nil, err
	}
	all, latest := slices.Concat(p.CurrentVoters, p.Observers), int64(0)
	for _, s := range all {
		latest = max(latest, s.LastFetchTimestamp)
	}
	for _, s := range all {
		fetches := latest-s.LastFetchTimestamp <= within.Milliseconds()
		if id := ids.NodeID(s.ReplicaID); fetches && id != n.cfg.ID {
			running = append(running, id)
		}
	}
	return running, nil
}

// greeter connects to the controllers that register.
type greeter struct {
	n       *Node
	changed chan struct{} // capacity 1
}

// publish is an image.Publisher.
func (g greeter) publish(d *image.Delta, _ *image.Image) {
	if d.Cluster() == nil || len(d.Cluster().Controllers) == 0 {
		return
	}
	select {
	case g.changed <- struct{}{}:
	default: // a wake-up is pending already
	}
}

func (g greeter) run(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	known := map[ids.NodeID]ids.UUID{}
	for {
		select {
		case <-ctx.Done():
			return
		case <-g.changed:
		}
		cluster := g.n.controller.Image().Cluster
		cluster.EachController(func(c *image.Controller) bool {
			at := slices.IndexFunc(c.Endpoints, func(e image.Endpoint) bool { return e.Name == g.n.cfg.ControllerNames[0] })
			if at >= 0 && c.ID != g.n.cfg.ID && known[c.ID] != c.Incarnation && cluster.Broker(c.ID) == nil {
				known[c.ID] = c.Incarnation
				running.Go(func() { g.greet(ctx, net.JoinHostPort(c.Endpoints[at].Host, strconv.Itoa(int(c.Endpoints[at].Port)))) })
			}
			return true
		})
	}
}

func (g greeter) greet(ctx context.Context, address string) {
	ctx, cancel := context.WithTimeout(ctx, greetingTime)
	defer cancel()
	for failures := 1; ; failures++ {
		if c, err := conn.DialNode(ctx, g.n.controllerDial(address), g.n.linkClientID()); err == nil {
			c.Close()
			return
		}
		if !sleep.For(ctx, backoff.Delay(50*time.Millisecond, time.Second, failures)) {
			return
		}
	}
}
