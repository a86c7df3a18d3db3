package groups

import (
	"context"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/group"
	"github.com/gregorbroker/gregor/tools/console/web"
)

// timesTimeout limits the search for timestamps, so that a broker that hangs leaves time for the rest of a page.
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

// findTimes returns an entry for each position. A gregor broker tells the timestamps to a user with CLUSTER_ACTION.
// In all other cases they are fetched. It checks the user's permissions first, so that a page that reloads does not
// fill the audit log with refusals.
func findTimes(r *web.Request, positions []group.Position) recordTimes {
	out, names := recordTimes{}, map[string]bool{}
	for _, at := range positions {
		out[at], names[at.Topic] = recordTime{problem: notAnswered}, true
	}
	if len(out) == 0 {
		return out
	}
	ctx, cancel := context.WithTimeout(r.Context(), timesTimeout)
	defer cancel()
	topics, byLeader := describeWithPermissions(ctx, r.Client, names), map[int32][]group.Position{}
	for at := range out {
		if topics.CheckLeader(at.TopicPartition) == nil {
			leader := topics[at.Topic].Partitions[at.Partition].Leader
			byLeader[leader] = append(byLeader[leader], at)
		}
	}
	mayAsk := mayAskForTimes(ctx, r.Client)
	var asking sync.WaitGroup
	var mu sync.Mutex // guards out
	for leader, list := range byLeader {
		asking.Go(func() {
			var told map[group.Position]int64
			if mayAsk {
				told, _ = group.AskRecordTimes(ctx, r.Client.Broker(int(leader)), list) // what is missing is fetched
			}
			list = slices.DeleteFunc(list, func(at group.Position) bool { _, ok := told[at]; return ok })
			fetched := fetchTimes(ctx, r, topics, leader, list)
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

// describeWithPermissions returns no topics after an error.
func describeWithPermissions(ctx context.Context, cl *kgo.Client, names map[string]bool) admin.Topics {
	req := admin.MetadataRequest(slices.Collect(maps.Keys(names)))
	req.IncludeTopicAuthorizedOperations = true
	resp, err := req.RequestWith(ctx, cl)
	if err != nil {
		return admin.Topics{}
	}
	return admin.TopicsOf(resp)
}

// mayRead is also true if the broker is too old to tell.
func mayRead(t *kmsg.MetadataResponseTopic) bool {
	return t.AuthorizedOperations == math.MinInt32 || t.AuthorizedOperations&(1<<kmsg.ACLOperationRead) != 0
}

func mayAskForTimes(ctx context.Context, cl *kgo.Client) bool {
	allowed, err := admin.ClusterOperations(ctx, cl)
	return err == nil && allowed&(1<<kmsg.ACLOperationClusterAction) != 0
}
