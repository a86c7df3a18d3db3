package scripts

import (
	"cmp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tools/admin/group"
)

// The values of TopologyDescriptionStatus and NodeType (KIP-1331).
const (
	descriptionNotStored = 1
	descriptionFailed    = 2

	sourceNode    = 1
	processorNode = 2
	sinkNode      = 3
)

// printTopology prints the nodes of a topology as Topology.describe() of Kafka Streams does.
func printTopology(c *call, g *group.StreamsGroup) {
	d := g.TopologyDescription
	switch {
	case g.TopologyDescriptionStatus == descriptionNotStored:
		c.failf("\nError: No topology description is stored for streams group '%s'.\n", g.Group)
		return
	case g.TopologyDescriptionStatus == descriptionFailed:
		c.failf("\nError: The broker failed to fetch the topology description for streams group '%s'. See the broker logs for details.\n", g.Group)
		return
	case d == nil:
		c.failf("\nError: No topology description is available for streams group '%s' (status: NOT_REQUESTED).\n", g.Group)
		return
	}
	c.printf("Topologies:\n")
	for _, s := range d.Subtopologies {
		c.printf("   Sub-topology: %s\n", s.SubtopologyID)
		printNodes(c, s.Nodes...)
	}
	for i, s := range d.GlobalStores {
		c.printf("   Sub-topology: %d for global store (will not generate tasks)\n", len(d.Subtopologies)+i)
		printNodes(c, s.Source, s.Processor)
	}
	c.printf("\n")
}

func printNodes(c *call, nodes ...kmsg.TopologyDescriptionNode) {
	predecessors := map[string][]string{}
	for _, n := range nodes {
		for _, next := range n.Successors {
			predecessors[next] = append(predecessors[next], n.Name)
		}
	}
	list := func(names []string) string {
		return strings.Join(slices.Compact(slices.Sorted(slices.Values(names))), ", ")
	}
	for _, n := range nodes {
		to, from := cmp.Or(list(n.Successors), "none"), cmp.Or(list(predecessors[n.Name]), "none")
		switch n.NodeType {
		case sourceNode:
			c.printf("    Source: %s (topics: [%s])\n      --> %s\n", n.Name, list(n.SourceTopics), to)
		case processorNode:
			c.printf("    Processor: %s (stores: [%s])\n      --> %s\n      <-- %s\n", n.Name, list(n.Stores), to, from)
		case sinkNode:
			c.printf("    Sink: %s (topic: %s)\n      <-- %s\n", n.Name, *cmp.Or(n.SinkTopic, new("null")), from)
		default:
			c.failf("\nError: Unknown topology node type: %d\n", n.NodeType)
		}
	}
	c.printf("\n")
}
