package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/moves"
	"github.com/gregorbroker/gregor/tools/human"
)

// The results of an election, as JSON shows them.
const (
	ElectionPossible  = "possible"
	ElectionDone      = "elected"
	ElectionNotNeeded = "not needed" // the partition has got its leader since the plan
	ElectionFailed    = "failed"
	// ElectionImpossible is not sent to the controller, because it has no candidate.
	ElectionImpossible = "impossible"
)

// Election is the election of one partition's leader. Its JSON names must not change, because scripts use them.
type Election struct {
	Topic      string  `json:"topic"`
	Partition  int32   `json:"partition"`
	Leader     int32   `json:"leader"` // before the election; -1 = none
	Replicas   []int32 `json:"replicas"`
	Candidates []int32 `json:"candidates"` // the preferred replica if it is in sync; for an unclean election, the running replicas
	Elected    int32   `json:"elected"`    // -1 without an election, or if the brokers have not shown its result in time
	Result     string  `json:"result"`
}

func (e *Election) key() moves.Key { return moves.Key{Topic: e.Topic, Partition: e.Partition} }

// Elections says in which partitions leaders are elected, and how.
type Elections struct {
	Topics     []string // nil = all that the user may describe
	Partitions []int32  // of each topic; nil = all
	// Unclean gives partitions without a leader one that may lack records. Otherwise the first replica becomes the leader.
	Unclean bool
}

// Plan returns the partitions that need an election, in order. It fails as a whole if a named topic or partition is missing.
func (how Elections) Plan(ctx context.Context, cl *kgo.Client) (plan []Election, _ error) {
	resp, err := admin.Metadata(ctx, cl, slices.Compact(slices.Sorted(slices.Values(how.Topics))))
	if err != nil {
		return nil, err
	}
	topics, running := admin.TopicsOf(resp), admin.ClusterOf(resp).IDs()
	for _, name := range topics.Names() {
		t := topics[name]
		if err := admin.TopicError(*t); err != nil {
			return nil, err
		}
		for _, id := range how.Partitions {
			if id < 0 || int(id) >= len(t.Partitions) {
				return nil, fmt.Errorf("topic %s has no partition %d: write a number from 0 to %d", name, id, len(t.Partitions)-1)
			}
		}
		for _, p := range t.Partitions {
			isChosen := how.Partitions == nil || slices.Contains(how.Partitions, p.Partition)
			if isChosen && how.isNeeded(p) {
				plan = append(plan, how.planOne(name, p, running))
			}
		}
	}
	return plan, nil
}

func (how Elections) isNeeded(p kmsg.MetadataResponseTopicPartition) bool {
	if how.Unclean {
		return p.Leader < 0
	}
	return len(p.Replicas) > 0 && p.Leader != p.Replicas[0]
}

func (how Elections) planOne(topic string, p kmsg.MetadataResponseTopicPartition, running []int32) Election {
	e := Election{Topic: topic, Partition: p.Partition, Leader: p.Leader, Replicas: p.Replicas, Candidates: []int32{}, Elected: -1, Result: ElectionImpossible}
	for i, id := range p.Replicas {
		isOnline := slices.Contains(running, id) && !slices.Contains(p.OfflineReplicas, id)
		if isOnline && (how.Unclean || i == 0 && slices.Contains(p.ISR, id)) {
			e.Candidates, e.Result = append(e.Candidates, id), ElectionPossible
		}
	}
	return e
}

// Obstacles returns one error for all impossible elections of a plan, or nil.
func (how Elections) Obstacles(plan []Election) error {
	var brokers []int32
	count := 0
	for _, e := range plan {
		if e.Result != ElectionImpossible {
			continue
		}
		count++
		if how.Unclean {
			brokers = append(brokers, e.Replicas...)
		} else {
			brokers = append(brokers, e.Replicas[0])
		}
	}
	if count == 0 {
		return nil
	}
	partitions, list := human.Count(count, "partition", "partitions"), human.Join(slices.Compact(slices.Sorted(slices.Values(brokers))), ", ")
	if how.Unclean {
		return fmt.Errorf("no replica of %s runs; start or repair one of these brokers: %s", partitions, list)
	}
	return fmt.Errorf("the preferred replica of %s is not in sync; start these brokers, or wait until they have caught up: %s", partitions, list)
}

// Run holds the possible elections of a plan, and sets their results.
func (how Elections) Run(ctx context.Context, cl *kgo.Client, plan []Election) error {
	var keys []moves.Key
	for i := range plan {
		if plan[i].Result == ElectionPossible {
			keys = append(keys, plan[i].key())
		}
	}
	results, err := moves.ElectEach(ctx, cl, keys, how.Unclean)
	errs := []error{err}
	for i := range plan {
		e := &plan[i]
		switch refused, answered := results[e.key()]; {
		case e.Result != ElectionPossible:
		case answered && refused == nil:
			e.Result = ElectionDone
		case errors.Is(refused, kerr.ElectionNotNeeded):
			e.Result = ElectionNotNeeded
		case answered:
			e.Result, errs = ElectionFailed, append(errs, fmt.Errorf("%v: %w", e.key(), refused))
		default:
			e.Result, errs[0] = ElectionFailed, cmp.Or(err, admin.ErrNoAnswer)
		}
	}
	awaitLeaders(ctx, cl, plan)
	return errors.Join(errs...)
}

// awaitLeaders sets Elected. The controller's answer names no leader, and comes before the brokers know it.
func awaitLeaders(ctx context.Context, cl *kgo.Client, plan []Election) {
	const limit, pause = 3 * time.Second, 50 * time.Millisecond
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for ctx.Err() == nil {
		var awaited []*Election
		var names []string
		for i := range plan {
			if e := &plan[i]; e.Result == ElectionDone && e.Elected < 0 {
				awaited, names = append(awaited, e), append(names, e.Topic)
			}
		}
		if awaited == nil {
			return
		}
		sleep.For(ctx, pause)
		topics, _ := admin.DescribeTopics(ctx, cl, names) // after an error the next round asks again
		for _, e := range awaited {
			if topics.CheckLeader(ids.TopicPartition(e.key())) != nil {
				continue
			}
			if leader := topics[e.Topic].Partitions[e.Partition].Leader; leader != e.Leader {
				e.Elected = leader
			}
		}
	}
}
