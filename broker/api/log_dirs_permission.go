package api

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/controller/authz"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/extensions"
)

// describeLogDirsPermission needs DESCRIBE on the cluster, unless the request has extensions.VisibleSizesTag. The space
// of a directory is then hidden, because it includes the topics of other users.
func describeLogDirsPermission(z *authorization) kmsg.Response {
	r := z.req.(*kmsg.DescribeLogDirsRequest)
	if !extensions.VisibleSizesTag.In(&r.UnknownTags) || z.sees(kmsg.ACLResourceTypeCluster, authz.ClusterName) {
		return onCluster(opDescribe)(z)
	}
	r.UnknownTags = kmsg.Tags{} // the other private fields describe the whole broker
	if r.Topics == nil {
		r.Topics = z.visiblePartitions()
	} else {
		r.Topics = slices.DeleteFunc(r.Topics, func(t kmsg.DescribeLogDirsRequestTopic) bool { return !z.sees(topicType, t.Topic) })
	}
	z.call.EditReply(func(resp kmsg.Response) {
		dirs := resp.(*kmsg.DescribeLogDirsResponse).Dirs
		for i, d := range dirs {
			dirs[i] = kmsg.NewDescribeLogDirsResponseDir()
			dirs[i].ErrorCode, dirs[i].Topics = d.ErrorCode, d.Topics
		}
	})
	return nil
}

// visiblePartitions never returns nil, which would ask for all topics.
func (z *authorization) visiblePartitions() []kmsg.DescribeLogDirsRequestTopic {
	visible := []kmsg.DescribeLogDirsRequestTopic{}
	z.image().Topics.Each(func(t *image.Topic) bool {
		if z.sees(topicType, t.Name) {
			numbers := make([]int32, len(t.Partitions))
			for i := range numbers {
				numbers[i] = int32(i)
			}
			visible = append(visible, kmsg.DescribeLogDirsRequestTopic{Topic: t.Name, Partitions: numbers})
		}
		return true
	})
	return visible
}
