package streams

import (
	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/gregorbroker/gregor/groupcoord/records"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The description of a topology names its processors and stores (KIP-1331). It is kept only in memory. A
// new coordinator asks a member for it again.

// askAgainAfter is the time, in ms, that a member has for sending the description.
const askAgainAfter = 30_000

// The values of TopologyDescriptionStatus.
const (
	descriptionNotStored = 1
	descriptionAvailable = 3
)

// The special values of the epochs that Kafka's plugins store in the group's metadata.
const (
	noDescription        = -1
	uncertainDescription = -2
)

// asksForDescription reports whether the member shall send the description, and records that it was asked.
func (g *Group) asksForDescription(m *Member, now int64) bool {
	waits := g.askedAt != 0 && now >= g.askedAt && now < g.askedAt+askAgainAfter
	if !g.groups.cfg.Descriptions || g.description != nil || waits || m.metadata.TopologyEpoch != g.topology.Epoch {
		return false
	}
	g.askedAt = now
	return true
}

// CheckDescription validates a StreamsGroupTopologyDescriptionUpdate independently of its group.
func (cfg *Config) CheckDescription(r *kmsg.StreamsGroupTopologyDescriptionUpdateRequest) *modern.Refusal {
	switch {
	case !cfg.Descriptions:
		return modern.Refuse(kerr.UnsupportedVersion, "The broker has no streams group topology description plugin configured.")
	case modern.Blank(r.MemberID):
		return invalid("MemberId can't be empty.")
	case modern.Blank(r.Group):
		return invalid("GroupId can't be empty.")
	}
	return nil
}

// SetDescription keeps the description that a member has sent.
func (g *Group) SetDescription(r *kmsg.StreamsGroupTopologyDescriptionUpdateRequest) *modern.Refusal {
	if _, bad := g.Sender(r.MemberID, nil); bad != nil {
		return bad
	}
	if r.TopologyEpoch != g.topology.Epoch {
		return modern.Refuse(kerr.InvalidRequest, "Topology epoch %d does not match the group's current topology epoch %d.", r.TopologyEpoch, g.topology.Epoch)
	}
	if bad := checkNodes(&r.TopologyDescription); bad != nil {
		return bad
	}
	g.description, g.descriptionBytes = &r.TopologyDescription, sizeOfDescription(&r.TopologyDescription)
	g.recount()
	return nil
}

// checkNodes refuses a description with an unknown type of node, or with a global store of other nodes.
func checkNodes(d *kmsg.TopologyDescription) *modern.Refusal {
	const source, processor, sink = 1, 2, 3
	for _, s := range d.Subtopologies {
		for _, n := range s.Nodes {
			if n.NodeType < source || n.NodeType > sink {
				return modern.Refuse(kerr.InvalidRequest, "Unknown topology node type: %d", n.NodeType)
			}
		}
	}
	for _, s := range d.GlobalStores {
		if s.Source.NodeType != source || s.Processor.NodeType != processor {
			return invalid("Global store must be composed of a source and a processor node.")
		}
	}
	return nil
}

func (g *Group) addDescription(r *kmsg.StreamsGroupDescribeResponseGroup) {
	r.TopologyDescriptionStatus = descriptionNotStored
	if d := g.description; d != nil {
		r.TopologyDescriptionStatus = descriptionAvailable
		r.TopologyDescription = &kmsg.StreamsGroupDescribeResponseGroupTopologyDescription{Subtopologies: d.Subtopologies, GlobalStores: d.GlobalStores}
	}
}

// forgetStoredDescription makes Apache Kafka ask for the description again if it becomes the coordinator.
// A changed topology may have the same epoch as the one that its plugin has stored.
func forgetStoredDescription(v *records.StreamsGroupMetadataValue) {
	if v.FailedDescriptionTopologyEpoch = noDescription; v.StoredDescriptionTopologyEpoch != noDescription {
		v.StoredDescriptionTopologyEpoch = uncertainDescription
	}
}
