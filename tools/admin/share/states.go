package share

import (
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin"
)

// stateTag has the state of a queue in a partition, which only brokers decode.
var stateTag = extensions.Bind(extensions.ShareStateTag, slices.Clone[[]byte],
	func(value []byte) ([]byte, error) { return slices.Clone(value), nil })

const (
	// entriesPerRequest allows two tags for each partition.
	entriesPerRequest = admin.TagsPerRequest / 2
	// stateBytesPerRequest is far below socket.request.max.bytes.
	stateBytesPerRequest = 8 << 20
)

// AskStates is AskOutlooks, and also asks for the results of StateOf.
func AskStates(ctx context.Context, cl *kgo.Client, names ...string) map[string]Offsets {
	out := map[string]Offsets{}
	for part := range slices.Chunk(names, GroupsPerRequest) {
		req := OutlookRequest(part...)
		for i := range req.Groups {
			stateTag.Ask(&req.Groups[i].UnknownTags)
		}
		maps.Copy(out, sendToCoordinators(ctx, cl, req))
	}
	return out
}

// StateOf returns the value for extensions.CopiedState.State, or nil if the broker has sent none.
func StateOf(p *kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition) []byte {
	state, _ := stateTag.Get(&p.UnknownTags)
	return state
}

// CopyRequests returns at least one request for SendStarts. The caller may add one tag to each topic.
func CopyRequests(name string, starts []Start) (requests []*kmsg.AlterShareGroupOffsetsRequest) {
	first, bytes := 0, 0
	for i, s := range starts {
		if i-first == entriesPerRequest || bytes > stateBytesPerRequest {
			requests = append(requests, copyRequest(name, starts[first:i]))
			first, bytes = i, 0
		}
		bytes += len(s.Copied.State)
	}
	return append(requests, copyRequest(name, starts[first:]))
}

func copyRequest(name string, starts []Start) *kmsg.AlterShareGroupOffsetsRequest {
	offsets, states := map[ids.TopicPartition]int64{}, map[ids.TopicPartition]extensions.CopiedState{}
	for _, s := range starts {
		tp := ids.TopicPartition{Topic: s.Topic, Partition: s.Partition}
		offsets[tp], states[tp] = s.Start, s.Copied
	}
	req := startsRequest(name, offsets)
	for _, t := range req.Topics {
		for i := range t.Partitions {
			p := &t.Partitions[i]
			if copied := states[ids.TopicPartition{Topic: t.Topic, Partition: p.Partition}]; len(copied.State) > 0 {
				extensions.CopiedStateTag.Set(&p.UnknownTags, copied)
			}
		}
	}
	return req
}
