package doctor

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/controller/balance"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin"
	mover "github.com/gregorbroker/gregor/tools/admin/moves"
	"github.com/gregorbroker/gregor/tools/human"
)

// moves maps each partition that is moving to the replicas that it gets. It is nil if the moves are not known.
type moves map[ids.TopicPartition][]int32

func (r *Report) moves(ctx context.Context, v *visit) moves {
	running, err := mover.Ask(ctx, v, nil)
	if !r.answered("moves", err) {
		return nil
	}
	out := moves{}
	for k, move := range running {
		out[ids.TopicPartition(k)] = move.Adding
	}
	return out
}

// slowMoves is a check that reports moves whose partitions grow faster than they are copied.
func (e *examination) slowMoves(ctx context.Context) {
	state := mover.State{Partitions: map[mover.Key]mover.Partition{}, Moving: map[mover.Key]mover.Reassignment{}}
	asked := map[int32][]ids.TopicPartition{} // by broker
	for _, t := range e.answering[0].metadata.Topics {
		for _, p := range t.Partitions {
			k := mover.Key{Topic: *t.Topic, Partition: p.Partition}
			if added := e.moving[ids.TopicPartition(k)]; len(added) > 0 {
				state.Partitions[k], state.Moving[k] = mover.Partition{Leader: p.Leader, InSync: p.ISR}, mover.Reassignment{Adding: added}
				for _, id := range slices.Concat(without(p.Replicas, added), added) {
					asked[id] = append(asked[id], ids.TopicPartition(k))
				}
			}
		}
	}
	if len(asked) == 0 {
		return
	}
	look := func() map[mover.Key]mover.Progress {
		disks := map[int32]balance.LogDirs{}
		answers := askEach(e.Report, e.answering, func(_ *Report, v *visit) *kmsg.DescribeLogDirsResponse {
			if asked[v.broker] == nil {
				return nil
			}
			resp, _ := admin.DescribeLogDirs(ctx, v, asked[v.broker]) // the check of the disks reports errors
			return resp
		})
		for i, resp := range answers {
			if resp == nil {
				continue
			}
			if dirs, err := balance.ReadLogDirs(resp); err == nil {
				disks[e.answering[i].broker] = dirs
			}
		}
		return state.Progress(disks)
	}
	var slow affected
	for k := range mover.FallingBehind(ctx, look(), look) {
		slow.add(k.Topic, state.Moving[k].Adding)
	}
	slow.report(e.Report, MoveStuck, "the reassignment of %s copies more slowly than producers write",
		"Raise its throttle as 'gregor cluster moves' says, or check the disks and the network of these brokers")
}

// throttleKeys are the keys of a broker's rate and of the replicas of a topic to which it applies (KIP-73).
var throttleKeys = map[string]string{
	"leader.replication.throttled.rate":   "leader.replication.throttled.replicas",
	"follower.replication.throttled.rate": "follower.replication.throttled.replicas",
}

// throttlePause is the time that a program has to start its next moves, or to remove its throttles.
const throttlePause = 2 * time.Second

// throttles is a check that reports replicas that are throttled although no partition is moving.
func (e *examination) throttles(ctx context.Context) {
	if e.moving == nil || len(e.moving) > 0 || len(e.throttled(ctx, e.answering).topics) == 0 {
		return
	}
	select {
	case <-ctx.Done():
	case <-time.After(throttlePause):
	}
	if e.moving = e.moves(ctx, e.answering[0]); e.moving == nil || len(e.moving) > 0 {
		return
	}
	if a := e.throttled(ctx, e.answering); len(a.topics) > 0 {
		e.add(ThrottleForgotten, "replication", fmt.Sprintf("no partition is moving, but %s (%s) would catch up only at the throttled rate of %s (%s)",
			human.Count(len(a.topics), "topic", "topics"), firstOf(slices.Sorted(maps.Keys(a.topics))),
			human.Count(len(a.brokers), "broker", "brokers"), human.Join(slices.Sorted(maps.Keys(a.brokers)), ", ")),
			"Run 'gregor cluster moves --clear-throttles'; if another tool has set them, remove leader.replication.throttled.replicas and follower.replication.throttled.replicas with 'gregor config unset topic'")
	}
}

// throttled returns the topics that list a replica on a broker with a rate. Neither has an effect without the other.
func (r *Report) throttled(ctx context.Context, brokers []*visit) (a affected) {
	limited := map[string][]int32{} // by the key of topics
	rates := askEach(r, brokers, func(r *Report, v *visit) map[string]string {
		return r.brokerConfigs(ctx, v, "throttles", slices.Collect(maps.Keys(throttleKeys))...)
	})
	for i, v := range brokers {
		for key, text := range rates[i] {
			if rate, err := strconv.ParseInt(text, 10, 64); err == nil && rate < math.MaxInt64 {
				limited[throttleKeys[key]] = append(limited[throttleKeys[key]], v.broker)
			}
		}
	}
	if len(limited) == 0 {
		return a
	}
	var topics []string
	for _, t := range brokers[0].metadata.Topics {
		topics = append(topics, *t.Topic)
	}
	for topic, values := range r.configs(ctx, brokers[0], "throttles", kmsg.ConfigResourceTypeTopic, topics, slices.Collect(maps.Keys(limited))...) {
		for key, list := range values {
			list = strings.ReplaceAll(list, " ", "") // entries are partition:broker
			for _, id := range limited[key] {
				if list == "*" || strings.Contains(list+",", fmt.Sprintf(":%d,", id)) {
					a.add(topic, []int32{id})
				}
			}
		}
	}
	return a
}
