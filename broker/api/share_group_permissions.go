package api

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The permissions of requests about share groups.

// shareGroupHeartbeatPermission needs READ on the group and DESCRIBE on all topics that the
// member subscribes to.
func shareGroupHeartbeatPermission(z *authorization) kmsg.Response {
	r := z.req.(*kmsg.ShareGroupHeartbeatRequest)
	if !z.group(opRead, r.GroupID) {
		return refused(r, kerr.GroupAuthorizationFailed)
	}
	if !z.describesAll(r.SubscribedTopicNames) {
		return refused(r, kerr.TopicAuthorizationFailed)
	}
	return nil
}

func shareGroupDescribePermission(z *authorization) kmsg.Response {
	r := z.req.(*kmsg.ShareGroupDescribeRequest)
	denied := removeDenied(&r.GroupIDs, func(group *string) bool { return z.group(opDescribe, *group) })
	z.call.EditReply(func(resp kmsg.Response) {
		out := resp.(*kmsg.ShareGroupDescribeResponse)
		groups := make([]kmsg.ShareGroupDescribeResponseGroup, 0, len(denied)+len(out.Groups))
		for _, group := range denied {
			g := kmsg.NewShareGroupDescribeResponseGroup()
			g.GroupID, g.ErrorCode = group, kerr.GroupAuthorizationFailed.Code
			groups = append(groups, g)
		}
		for _, g := range out.Groups {
			if z.hidesShareTopics(&g) {
				hidden := kmsg.NewShareGroupDescribeResponseGroup()
				hidden.GroupID, hidden.ErrorCode = g.GroupID, kerr.TopicAuthorizationFailed.Code
				hidden.ErrorMessage = kmsg.StringPtr("The group has described topic(s) that the client is not authorized to describe.")
				g = hidden
			} else if r.IncludeAuthorizedOperations && g.ErrorCode == 0 {
				g.AuthorizedOperations = z.operations(groupType, g.GroupID)
			}
			groups = append(groups, g)
		}
		out.Groups = groups
	})
	return nil
}

// hidesShareTopics reports whether a member of the group has a topic that the client may not
// describe.
func (a *access) hidesShareTopics(g *kmsg.ShareGroupDescribeResponseGroup) bool {
	return slices.ContainsFunc(g.Members, func(m kmsg.ShareGroupDescribeResponseGroupMember) bool {
		return slices.ContainsFunc(m.Assignment.TopicPartitions, func(t kmsg.ShareGroupDescribeResponseGroupMemberAssignmentTopicPartition) bool {
			return !a.topic(opDescribe, t.Topic)
		})
	})
}

// describeShareGroupOffsetsPermission needs DESCRIBE on the groups and on the topics. If a request
// asks for all topics of a group, the response has only those that the client may describe.
func describeShareGroupOffsetsPermission(z *authorization) kmsg.Response {
	r := z.req.(*kmsg.DescribeShareGroupOffsetsRequest)
	type topic = kmsg.DescribeShareGroupOffsetsRequestGroupTopic
	denied := removeDenied(&r.Groups, func(g *kmsg.DescribeShareGroupOffsetsRequestGroup) bool { return z.group(opDescribe, g.GroupID) })
	hidden := make([][]topic, len(r.Groups))
	for i := range r.Groups {
		hidden[i] = removeDenied(&r.Groups[i].Topics, func(t *topic) bool { return z.topic(opDescribe, t.Topic) })
	}
	z.call.EditReply(func(resp kmsg.Response) {
		out := resp.(*kmsg.DescribeShareGroupOffsetsResponse)
		for i := range out.Groups {
			g := &out.Groups[i]
			g.Topics = slices.DeleteFunc(g.Topics, func(t kmsg.DescribeShareGroupOffsetsResponseGroupTopic) bool {
				return !z.quiet().topic(opDescribe, t.Topic)
			})
			for _, t := range hidden[i] {
				g.Topics = append(g.Topics, hiddenShareOffsets(t))
			}
		}
		for _, group := range denied {
			g := kmsg.NewDescribeShareGroupOffsetsResponseGroup()
			g.GroupID, g.ErrorCode = group.GroupID, kerr.GroupAuthorizationFailed.Code
			out.Groups = append(out.Groups, g)
		}
	})
	return nil
}

func hiddenShareOffsets(t kmsg.DescribeShareGroupOffsetsRequestGroupTopic) kmsg.DescribeShareGroupOffsetsResponseGroupTopic {
	out := kmsg.NewDescribeShareGroupOffsetsResponseGroupTopic()
	out.Topic = t.Topic
	for _, n := range t.Partitions {
		p := kmsg.NewDescribeShareGroupOffsetsResponseGroupTopicPartition()
		p.Partition, p.StartOffset, p.ErrorCode, p.ErrorMessage = n, -1, kerr.TopicAuthorizationFailed.Code, &kerr.TopicAuthorizationFailed.Description
		out.Partitions = append(out.Partitions, p)
	}
	return out
}

// alterShareGroupOffsetsPermission needs READ on the topics. The permission on the group is checked
// separately.
func alterShareGroupOffsetsPermission(z *authorization) kmsg.Response {
	r := z.req.(*kmsg.AlterShareGroupOffsetsRequest)
	denied := removeDenied(&r.Topics, func(t *kmsg.AlterShareGroupOffsetsRequestTopic) bool { return z.topic(opRead, t.Topic) })
	z.call.EditReply(func(resp kmsg.Response) {
		out := resp.(*kmsg.AlterShareGroupOffsetsResponse)
		for _, t := range denied {
			a := kmsg.NewAlterShareGroupOffsetsResponseTopic()
			a.Topic = t.Topic
			if known := z.image().Topics.ByName(t.Topic); known != nil {
				a.TopicID = known.ID
			}
			for _, p := range t.Partitions {
				b := kmsg.NewAlterShareGroupOffsetsResponseTopicPartition()
				b.Partition, b.ErrorCode, b.ErrorMessage = p.Partition, kerr.TopicAuthorizationFailed.Code, &kerr.TopicAuthorizationFailed.Description
				a.Partitions = append(a.Partitions, b)
			}
			if out.ErrorCode == 0 {
				out.Topics = append(out.Topics, a)
			}
		}
	})
	return nil
}

// deleteShareGroupOffsetsPermission needs READ on the topics. The permission on the group is checked
// separately.
func deleteShareGroupOffsetsPermission(z *authorization) kmsg.Response {
	r := z.req.(*kmsg.DeleteShareGroupOffsetsRequest)
	denied := removeDenied(&r.Topics, func(t *kmsg.DeleteShareGroupOffsetsRequestTopic) bool { return z.topic(opRead, t.Topic) })
	z.call.EditReply(func(resp kmsg.Response) {
		out := resp.(*kmsg.DeleteShareGroupOffsetsResponse)
		for _, t := range denied {
			a := kmsg.NewDeleteShareGroupOffsetsResponseTopic()
			a.Topic, a.ErrorCode, a.ErrorMessage = t.Topic, kerr.TopicAuthorizationFailed.Code, &kerr.TopicAuthorizationFailed.Description
			if out.ErrorCode == 0 {
				out.Topics = append(out.Topics, a)
			}
		}
	})
	return nil
}
