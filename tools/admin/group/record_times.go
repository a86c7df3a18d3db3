package group

import (
	"context"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Position is an offset in a partition.
type Position = extensions.Position

// NoRecord is the timestamp of a position that has no record before the high watermark.
const NoRecord = extensions.NoRecord

// AskRecordTimes returns the timestamps, in ms, of the first records at or after positions, as far as their leader
// knows them. Only gregor answers.
func AskRecordTimes(ctx context.Context, leader *kgo.Broker, list []Position) (map[Position]int64, error) {
	times, _, err := extensions.FindRecordTimes.Send(ctx, leader.Request, list)
	if err != nil {
		return nil, err
	}
	out := map[Position]int64{}
	if len(times) != len(list) {
		return out, nil
	}
	for i, ms := range times {
		if ms != extensions.Unknown {
			out[list[i]] = ms
		}
	}
	return out, nil
}
