package sharemembers

import (
	"fmt"
	"testing"

	"github.com/gregorbroker/gregor/groupcoord/assignor"
	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/gregorbroker/gregor/groupcoord/records"
	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A loaded group is assigned again only if it got its options while it had no coordinator.
func TestLoadingKeepsWideTargets(t *testing.T) {
	for _, stored := range []assignor.Overlap{assignor.Narrow, assignor.Wide} {
		ctx := modern.DecisionContext{Now: 1, Image: &testImage{topics: map[string]modern.Topic{"t": {Name: "t", ID: ids.TopicID{1}, Partitions: 4}}}}
		newGroups := func(overlap assignor.Overlap) *Groups {
			return New(Config{MaxSize: 8, Settings: func(string) modern.Settings {
				return modern.Settings{SessionTimeout: 45_000, HeartbeatInterval: 5_000, HasQueueOptions: bool(overlap)}
			}})
		}
		first, next := newGroups(stored), newGroups(assignor.Wide)
		write := func(list []runtime.Record) {
			for _, r := range list {
				key, _ := records.ParseKey(r.Key)
				value, _, _ := records.ParseValue(key, r.Value)
				first.Replay(key, value, false, ctx.Now)
				next.Replay(key, value, true, ctx.Now)
			}
		}
		for i := range 2 {
			join := &kmsg.ShareGroupHeartbeatRequest{GroupID: "g", MemberID: fmt.Sprint(i), SubscribedTopicNames: []string{"t"}}
			_, d, _ := first.Heartbeat(&HeartbeatRequest{Req: join}, ctx)
			write(d.Records)
			if d.Initialize != nil {
				write(first.StatesInitialized(d.Initialize, make([]bool, 4), ctx).Records)
			}
		}
		next.Loaded(ctx)
		if assigned := next.Expire(ctx).Regrouped; assigned != (stored == assignor.Narrow) {
			t.Errorf("wide targets: %v; assigned again: %v", stored, assigned)
		}
	}
}
