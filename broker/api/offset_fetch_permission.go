package api

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// offsetFetchPermission needs DESCRIBE on each group and topic. If a request asks for all
// topics of a group, the response has only those that the client may describe.
func offsetFetchPermission(z *authorization) kmsg.Response {
	r := z.req.(*kmsg.OffsetFetchRequest)
	if r.Version < 8 {
		return fetchOneGroupPermission(z, r)
	}
	all, errors := slices.Clone(r.Groups), map[string][]kmsg.OffsetFetchResponseGroupTopic{}
	denied := removeDenied(&r.Groups, func(g *kmsg.OffsetFetchRequestGroup) bool {
		if !z.group(opDescribe, g.Group) {
			return false
		}
		errors[g.Group] = z.takeOffsetTopics(r.Version, g)
		return true
	})
	if len(r.Groups) == 0 && len(denied) == 0 {
		return nil
	}
	return respondWithDenied(z, len(r.Groups), func(resp *kmsg.OffsetFetchResponse) {
		groups := make([]kmsg.OffsetFetchResponseGroup, 0, len(all))
		for i := range all {
			if len(resp.Groups) > 0 && resp.Groups[0].Group == all[i].Group {
				g := resp.Groups[0]
				if resp.Groups = resp.Groups[1:]; g.ErrorCode == 0 {
					g.Topics = slices.DeleteFunc(g.Topics, func(t kmsg.OffsetFetchResponseGroupTopic) bool {
						return !z.seesOffsetsOf(z.quiet(), t.Topic, t.TopicID)
					})
					g.Topics = append(g.Topics, errors[g.Group]...)
				}
				groups = append(groups, g)
				continue
			}
			g := kmsg.NewOffsetFetchResponseGroup()
			g.Group, g.ErrorCode = all[i].Group, kerr.GroupAuthorizationFailed.Code
			groups = append(groups, g)
		}
		resp.Groups = groups
	})
}

// seesOffsetsOf reports whether the client may describe a topic. For an unknown topic id it returns
// true, because the client must get the error for unknown ids and not an authorization error.
func (z *authorization) seesOffsetsOf(client *access, topic string, id [16]byte) bool {
	name := topicName(z.image(), topic, id)
	return name == "" && id != [16]byte{} || client.topic(opDescribe, name)
}

// takeOffsetTopics removes the topics that the client may not describe, and returns their
// errors.
func (z *authorization) takeOffsetTopics(version int16, g *kmsg.OffsetFetchRequestGroup) (out []kmsg.OffsetFetchResponseGroupTopic) {
	if g.Topics == nil {
		return nil
	}
	g.Topics = slices.Clone(g.Topics)
	for _, t := range removeDenied(&g.Topics, func(t *kmsg.OffsetFetchRequestGroupTopic) bool { return z.seesOffsetsOf(&z.access, t.Topic, t.TopicID) }) {
		x := kmsg.NewOffsetFetchResponseGroupTopic()
		x.Topic, x.TopicID = t.Topic, t.TopicID
		for _, p := range t.Partitions {
			e := kmsg.NewOffsetFetchResponseGroupTopicPartition()
			e.Partition, e.Offset, e.LeaderEpoch, e.Metadata, e.ErrorCode = p, -1, -1, new(string), kerr.TopicAuthorizationFailed.Code
			x.Partitions = append(x.Partitions, e)
		}
		out = append(out, x)
	}
	return out
}

func fetchOneGroupPermission(z *authorization, r *kmsg.OffsetFetchRequest) kmsg.Response {
	if !z.group(opDescribe, r.Group) {
		resp := refused(r, kerr.GroupAuthorizationFailed).(*kmsg.OffsetFetchResponse)
		if r.Version < 2 {
			resp.Topics = offsetTopicErrors(r.Topics, kerr.GroupAuthorizationFailed)
		}
		return resp
	}
	var denied []kmsg.OffsetFetchRequestTopic
	if r.Topics != nil {
		denied = removeDenied(&r.Topics, func(t *kmsg.OffsetFetchRequestTopic) bool { return z.topic(opDescribe, t.Topic) })
	}
	z.call.EditReply(func(resp kmsg.Response) {
		if out := resp.(*kmsg.OffsetFetchResponse); out.ErrorCode == 0 {
			out.Topics = slices.DeleteFunc(out.Topics, func(t kmsg.OffsetFetchResponseTopic) bool { return !z.quiet().topic(opDescribe, t.Topic) })
			out.Topics = append(out.Topics, offsetTopicErrors(denied, kerr.TopicAuthorizationFailed)...)
		}
	})
	return nil
}

func offsetTopicErrors(topics []kmsg.OffsetFetchRequestTopic, err *kerr.Error) (out []kmsg.OffsetFetchResponseTopic) {
	for _, t := range topics {
		x := kmsg.NewOffsetFetchResponseTopic()
		x.Topic = t.Topic
		for _, p := range t.Partitions {
			e := kmsg.NewOffsetFetchResponseTopicPartition()
			e.Partition, e.Offset, e.LeaderEpoch, e.Metadata, e.ErrorCode = p, -1, -1, new(string), err.Code
			x.Partitions = append(x.Partitions, e)
		}
		out = append(out, x)
	}
	return out
}
