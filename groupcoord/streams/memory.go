package streams

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/gregorbroker/gregor/groupcoord/streams/topology"
)

// About the memory of each entry, in bytes, without its names.
const (
	subtopologyBytes = 300
	topicBytes       = 200 // of a topology
	configBytes      = 48  // of such a topic
	nodeBytes        = 170 // of a description
	taskBytes        = 150 // in Group.holders
	holdingBytes     = 40  // in a member's target, assignment or revocation
)

// recount must be called after each record of the group, and when its description changes.
func (g *Group) recount() {
	ofLayout := g.topology.bytes / 2
	if g.IsEmpty() {
		g.targets, g.holders, ofLayout = modern.Shrunk(g.targets), modern.Shrunk(g.holders), 0
	}
	g.SetBytes(g.topology.bytes+g.descriptionBytes, ofLayout+len(g.holders)*taskBytes)
}

// recountMember must be called after each record of a member.
func (g *Group) recountMember(id string) {
	if m := g.Member(id); m != nil {
		m.SetBytes(len(m.metadata.ClientID) + (len(g.targets[id])+len(m.assigned)+len(m.revoking))*holdingBytes)
	}
}

func sizeOfTopology(t *topology.Topology) (bytes int) {
	for i := range t.Subtopologies {
		s := &t.Subtopologies[i]
		bytes += subtopologyBytes + sizeOfNames(s.SourceTopics, s.RepartitionSinkTopics) + len(s.SourceTopics)*topicBytes
		for _, info := range slices.Concat(s.StateChangelogTopics, s.RepartitionSourceTopics) {
			bytes += topicBytes + 2*len(info.Name)
			for _, c := range info.TopicConfigs {
				bytes += configBytes + len(c.Key) + len(c.Value)
			}
		}
	}
	return bytes
}

func sizeOfDescription(d *kmsg.TopologyDescription) (bytes int) {
	for _, s := range d.Subtopologies {
		for _, n := range s.Nodes {
			bytes += nodeBytes + len(n.Name) + sizeOfNames(n.SourceTopics, n.Stores, n.Successors)
		}
	}
	return bytes + len(d.GlobalStores)*2*nodeBytes
}

func sizeOfNames(lists ...[]string) (bytes int) {
	for _, names := range lists {
		for _, name := range names {
			bytes += 24 + len(name)
		}
	}
	return bytes
}
