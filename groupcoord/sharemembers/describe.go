package sharemembers

import (
	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/gregorbroker/gregor/groupcoord/offsets"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func (c *Config) assignorName() string {
	if c.RackAware {
		return "rack"
	}
	return "simple"
}

// Describe returns the group's entry for ShareGroupDescribe.
func (g *Group) Describe(img modern.Image) kmsg.ShareGroupDescribeResponseGroup {
	r := kmsg.NewShareGroupDescribeResponseGroup()
	r.GroupID, r.GroupState, r.GroupEpoch, r.AssignmentEpoch, r.Assignor = g.ID, g.State(), g.Epoch, g.AssignmentEpoch, g.groups.cfg.assignorName()
	r.Members = make([]kmsg.ShareGroupDescribeResponseGroupMember, len(g.List))
	for i, m := range g.List {
		r.Members[i] = m.describe(img)
	}
	return r
}

func (m *Member) describe(img modern.Image) kmsg.ShareGroupDescribeResponseGroupMember {
	r := kmsg.NewShareGroupDescribeResponseGroupMember()
	r.MemberID, r.RackID, r.MemberEpoch, r.ClientID, r.ClientHost = m.ID, m.Rack, m.Epoch, m.ClientID, m.Host
	r.SubscribedTopicNames = append([]string{}, m.Topics.Names()...)
	for _, a := range m.Assigned.With(m.lent) {
		t, exists := img.TopicByID(a.Topic)
		if !exists {
			continue
		}
		p := kmsg.NewShareGroupDescribeResponseGroupMemberAssignmentTopicPartition()
		p.TopicID, p.Topic, p.Partitions = a.Topic, t.Name, a.Partitions
		r.Assignment.TopicPartitions = append(r.Assignment.TopicPartitions, p)
	}
	return r
}

// Listed returns the group's entry for ListGroups.
func (g *Group) Listed() kmsg.ListGroupsResponseGroup {
	r := kmsg.NewListGroupsResponseGroup()
	r.Group, r.ProtocolType, r.GroupState, r.GroupType = g.ID, "share", g.State(), "share"
	return r
}

// CheckCommit refuses all commits: share groups have no committed offsets.
func (g *Group) CheckCommit(offsets.Committer) *kerr.Error { return kerr.GroupIDNotFound }

// CheckFetch returns nil, so that a share group appears to have no committed offsets, as in Kafka. Tools that show
// the lag fetch the offsets of every listed group, and fail on an error.
func (g *Group) CheckFetch(string, int32) *kerr.Error { return nil }

// CheckOffsetDelete returns an error, because share groups have no committed offsets.
func (g *Group) CheckOffsetDelete() *kerr.Error { return kerr.GroupIDNotFound }

// Retention returns the rule for the expiration of the group. Share groups never expire.
func (g *Group) Retention() offsets.Retention { return offsets.Retention{Permanent: true} }
