package lag

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/group"
)

// timesTimeout limits the search for timestamps, so that a broker that hangs delays a page or a command only briefly.
const timesTimeout = 3 * time.Second

// The reasons why a timestamp is not known.
const (
	mayNotRead  = "This requires permission to read the topic."
	notAnswered = "A partition's leader has not answered."
	notReached  = "Too many partitions lag to read all their times at once."
	noTimestamp = "A record has no timestamp."
)

// recordTime is the timestamp of the first record at or after a position.
type recordTime struct {
	ms      int64  // since 1970, or group.NoRecord
	problem string // why ms is not known; "" if it is
	isLater bool   // ms is that of a later position
}

type recordTimes map[group.Position]recordTime

// findTimes returns an entry for each position. It fetches the timestamps that a leader does not tell. It checks
// the user's permissions before that, so that a page that reloads does not fill the audit log with refusals.
func findTimes(ctx context.Context, cl *kgo.Client, cache *TimeCache, positions []group.Position) recordTimes {
	out, names := recordTimes{}, map[string]bool{}
	for _, at := range positions {
		out[at], names[at.Topic] = recordTime{problem: notAnswered}, true
	}
	if len(out) == 0 {
		return out
	}
	ctx, cancel := context.WithTimeout(ctx, timesTimeout)
	defer cancel()
	topics, _ := admin.DescribeTopicsWithOperations(ctx, cl, slices.Collect(maps.Keys(names))) // without topics, no leader is asked
	byLeader := map[int32][]group.Position{}
	for at := range out {
		if topics.CheckLeader(at.TopicPartition) == nil {
			leader := topics[at.Topic].Partitions[at.Partition].Leader
			byLeader[leader] = append(byLeader[leader], at)
		}
	}
	var asking sync.WaitGroup
	var mu sync.Mutex // guards out
	for leader, list := range byLeader {
		asking.Go(func() {
			told, _ := group.AskRecordTimes(ctx, cl.Broker(int(leader)), list) // what is missing is fetched
			list = slices.DeleteFunc(list, func(at group.Position) bool { _, ok := told[at]; return ok })
			fetched := fetchTimes(ctx, cl, cache, topics, leader, list)
			mu.Lock()
			defer mu.Unlock()
			for at, ms := range told {
				out[at] = recordTime{ms: ms}
			}
			maps.Copy(out, fetched)
		})
	}
	asking.Wait()
	return out
}
