package share

import (
	"context"
	"fmt"
	"math"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin"
	groups "github.com/gregorbroker/gregor/tools/admin/group"
)

// backlog is what a group has not finished in a partition. The stored start offset alone does not say that, because
// the brokers advance it lazily, and jobs finish in any order.
type backlog struct {
	ranges  [][2]ids.Offset // as in extensions.UnfinishedTag; nil if the group has no start offset
	records int64           // at most this many offsets in the ranges are unfinished records; -1 if it is not known
}

// backlogs returns an entry for each partition of the group.
func (g *Group) backlogs(ctx context.Context) (map[topicPartition]backlog, error) {
	req := OutlookRequest(g.name)
	extensions.UnfinishedTag.Ask(&req.Groups[0].UnknownTags)
	resp, err := req.RequestWith(ctx, g.coordinator)
	if err != nil {
		return nil, fmt.Errorf("offsets: %w", err)
	}
	only, err := admin.Only(resp.Groups)
	if err == nil {
		err = kerr.ErrorForCode(only.ErrorCode)
	}
	if err != nil {
		return nil, fmt.Errorf("offsets: %w", err)
	}
	out := map[topicPartition]backlog{}
	for _, t := range only.Topics {
		for _, p := range t.Partitions {
			tp := topicPartition{t.Topic, p.Partition}
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
				return nil, fmt.Errorf("offset of %v: %w", tp, err)
			}
			b := backlog{records: p.Lag}
			if outlook, isKnown := extensions.OutlookTag.Get(&p.UnknownTags); isKnown && p.Lag >= 0 {
				b.records += outlook.Scheduled
			}
			if p.StartOffset >= 0 {
				b.ranges, _ = extensions.UnfinishedTag.Get(&p.UnknownTags)
			}
			if p.StartOffset >= 0 && b.ranges == nil { // the coordinator does not know the tag
				b.ranges = [][2]ids.Offset{{ids.Offset(p.StartOffset), math.MaxInt64}}
			}
			out[tp] = b
		}
	}
	return out, nil
}

// start returns the offset before which all records are finished, or -1.
func (b backlog) start() int64 {
	if b.ranges == nil {
		return -1
	}
	return int64(b.ranges[0][0])
}

func (b backlog) offsetsBetween(from, to int64) (sum int64) {
	for _, r := range b.ranges {
		sum += max(min(int64(r[1]), to)-max(int64(r[0]), from), 0)
	}
	return sum
}

// effectOfReset returns what a new start offset does in a log.
func (b backlog) effectOfReset(next int64, log logRange) groups.Effect {
	if b.ranges == nil {
		return groups.Effect{}
	}
	before, after := b.offsetsBetween(log.start, next), b.offsetsBetween(next, log.end)
	unfinished, surplus := before+after, before+after // the offsets in the ranges that may be finished
	if b.records >= 0 {
		unfinished = min(b.records, unfinished)
		surplus -= unfinished
	}
	isExact := surplus == 0 || b.records >= 0 && after == 0
	return groups.Effect{Skipped: min(before, unfinished), Repeated: log.end - next - after + min(surplus, after), IsUpperBound: !isExact}
}
