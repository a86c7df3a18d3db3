package doctor

import (
	"context"
	"fmt"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/human"
	"github.com/twmb/franz-go/pkg/kmsg"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// affected counts the partitions that have one problem, and collects the brokers that cause it.
type affected struct {
	topics  map[string]int
	brokers map[int32]bool
}

func (a *affected) add(topic string, brokers []int32) {
	if a.topics == nil {
		a.topics, a.brokers = map[string]int{}, map[int32]bool{}
	}
	a.topics[topic]++
	for _, id := range brokers {
		a.brokers[id] = true
	}
}

// report adds a finding if a partition is affected. The problem has a %s for the partitions; the brokers follow the fix.
func (a *affected) report(r *Report, state State, problem, fix string) {
	total := 0
	for _, n := range a.topics {
		total += n
	}
	if total > 0 {
		partitions := fmt.Sprintf("%s (%s)", human.Count(total, "partition", "partitions"), firstOf(slices.Sorted(maps.Keys(a.topics))))
		brokers := slices.Sorted(maps.Keys(a.brokers))
		r.add(state, "partitions", fmt.Sprintf(problem, partitions), fix+": "+human.Some(brokers), brokers...)
	}
}

// catchUpFix returns the fix for replicas that are not in sync.
func (a *affected) catchUpFix(running []int32) string {
	switch down := without(slices.Sorted(maps.Keys(a.brokers)), running); len(down) {
	case 0:
		return "Wait until these running brokers have caught up, or read their logs"
	case len(a.brokers):
		return "Start these brokers, or read their logs if they run"
	default:
		return "Start the brokers that are down (" + human.Some(down) + "), and wait until these have caught up"
	}
}

// firstOf returns the first three names.
func firstOf(names []string) string {
	if len(names) > 3 {
		names = append(names[:3:3], "…")
	}
	return strings.Join(names, ", ")
}

func without(all, some []int32) []int32 {
	return slices.DeleteFunc(slices.Clone(all), func(id int32) bool { return slices.Contains(some, id) })
}

// partitions is a check that reports partitions without a leader, replicas that are not in sync, and moves to
// replicas that are offline. A replica that a move adds is not expected to be in sync.
func (r *Report) partitions(ctx context.Context, v *visit, adding moves) {
	var leaderless, unelected, behind, removed, stuck, refusing affected
	var running []int32
	for _, b := range v.metadata.Brokers {
		running = append(running, b.NodeID)
	}
	known := slices.Concat(v.registered, running)
	for _, t := range v.metadata.Topics {
		for _, p := range t.Partitions {
			r.Partitions++
			added := adding[ids.TopicPartition{Topic: *t.Topic, Partition: p.Partition}]
			replicas, gone := without(p.Replicas, added), []int32(nil)
			if v.registered != nil {
				gone = without(replicas, known)
			}
			online := without(running, p.OfflineReplicas)
			if p.Leader < 0 && len(without(replicas, online)) == 0 {
				unelected.add(*t.Topic, replicas)
			} else if p.Leader < 0 {
				leaderless.add(*t.Topic, awaited(replicas, gone, online))
			} else if late := without(without(replicas, gone), p.ISR); len(late) > 0 && len(p.ISR) < len(replicas) {
				behind.add(*t.Topic, late)
			}
			if p.Leader >= 0 && len(gone) > 0 {
				removed.add(*t.Topic, gone)
			}
			if len(added) == 0 {
				continue
			}
			if offline := without(added, online); len(offline) > 0 {
				stuck.add(*t.Topic, offline)
			}
		}
	}
	least := r.minInSync(ctx, v)
	for _, t := range v.metadata.Topics {
		for _, p := range t.Partitions {
			if p.Leader >= 0 && len(p.ISR) < min(least[*t.Topic], len(p.Replicas)) { // the leader's own rule
				refusing.add(*t.Topic, without(p.Replicas, p.ISR))
			}
		}
	}
	leaderless.report(r, NoLeader, "no broker leads %s, so clients can neither write nor read there",
		"'gregor cluster unregister ID --force' ends the wait for a broker that is lost. Start or repair the brokers that have the replicas")
	unelected.report(r, NoLeader, "no broker leads %s, although all replicas are online",
		"The active controller's log says what blocks the election. If this persists, "+
			"'gregor cluster elect-leaders --unclean' "+
			"elects one of the replicas, and may lose records. They are on these brokers")
	behind.report(r, UnderReplicated, "not all replicas are in sync in %s", behind.catchUpFix(running))
	removed.report(r, UnderReplicated, "replicas of %s are on brokers that are not registered", "Replace them with 'gregor cluster drain ID --execute', or start new brokers with these ids")
	refusing.report(r, UnderMinISR, "producers with acks=all get NOT_ENOUGH_REPLICAS from %s",
		"Lower min.insync.replicas only if records may be lost. "+refusing.catchUpFix(running))
	stuck.report(r, MoveStuck, "the reassignment of %s cannot finish, because a new replica is offline",
		"Cancel it with 'gregor cluster moves TOPIC --cancel', or start or repair these brokers")
}

// awaited returns the replicas that can give a partition a leader again. No election waits for a broker that is unregistered,
// and one that is online needs no repair; they are named only if there are no others.
func awaited(replicas, unregistered, online []int32) []int32 {
	registered := without(replicas, unregistered)
	for _, some := range [][]int32{without(registered, online), registered} {
		if len(some) > 0 {
			return some
		}
	}
	return replicas
}

// minInSync returns min.insync.replicas of the topics in which a replica is not in sync.
func (r *Report) minInSync(ctx context.Context, v *visit) map[string]int {
	var topics []string
	for _, t := range v.metadata.Topics {
		if slices.ContainsFunc(t.Partitions, func(p kmsg.MetadataResponseTopicPartition) bool { return len(p.ISR) < len(p.Replicas) }) {
			topics = append(topics, *t.Topic)
		}
	}
	key, least := prop.MinInsyncReplicas.Name(), map[string]int{}
	for topic, values := range r.configs(ctx, v, key, kmsg.ConfigResourceTypeTopic, topics, key) {
		least[topic], _ = strconv.Atoi(values[key]) // 0 gives no finding
	}
	return least
}
