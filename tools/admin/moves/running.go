package moves

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/controller/balance"
	"github.com/gregorbroker/gregor/tools/human"
)

// Running is a reassignment with what its throttles say about it.
type Running struct {
	balance.Move
	// Ordered is set if From has the order from before the move. The controller does not keep that order.
	Ordered               bool
	ByCommand, ByBalancer bool // who has started it; neither means another tool
	// Unread is set if the configurations of the topics were not read, so that it is not known who has started it.
	Unread bool
}

// Key returns the partition.
func (m Running) Key() Key { return keyOf(m.Move) }

// Describe returns all the reassignments in order, also with an error. A user who may not read the configurations of
// topics gets no error, and sees all moves as those of another tool.
func (s *Session) Describe(ctx context.Context, moving map[Key]Reassignment) ([]Running, error) {
	keys := SortedKeys(moving)
	lists, err := readConfigs(ctx, s, kmsg.ConfigResourceTypeTopic, TopicsOf(keys), LeaderReplicas, FollowerReplicas)
	unread := err != nil
	if errors.Is(err, kerr.TopicAuthorizationFailed) {
		err = nil
	}
	type entries struct{ senders, receivers map[int32][]int32 }
	commands, balancer := map[string]entries{}, map[string]entries{}
	for topic, list := range lists {
		commands[topic] = entries{owner.Brokers(list[LeaderReplicas]), owner.Brokers(list[FollowerReplicas])}
		balancer[topic] = entries{balance.Controller.Brokers(list[LeaderReplicas]), balance.Controller.Brokers(list[FollowerReplicas])}
	}
	out := make([]Running, len(keys))
	for i, k := range keys {
		m := Running{Move: moving[k].Move(k), Unread: unread}
		has := func(e entries) bool { return e.senders[k.Partition] != nil || e.receivers[k.Partition] != nil }
		// The balancer comes first, because a killed command also leaves entries for moves that it has not started.
		if e := balancer[k.Topic]; has(e) {
			m.ByBalancer, m.Ordered = true, m.RestoreOrder(e.senders[k.Partition])
		} else if e := commands[k.Topic]; has(e) {
			m.ByCommand, m.Ordered = true, m.RestoreOrder(e.senders[k.Partition])
		}
		out[i] = m
	}
	return out, err
}

// Cancel cancels moves, and returns those that it has cancelled, with their present replicas in From. A move that has
// ended meanwhile is no error.
func (s *Session) Cancel(ctx context.Context, list []Running, warn func(format string, args ...any)) (cancelled []Running, err error) {
	targets := map[Key][]int32{}
	for _, m := range list {
		targets[m.Key()] = nil
	}
	refused, err := s.reassign(ctx, targets)
	if err != nil {
		return nil, fmt.Errorf("%s may go on, or be cancelled late with another preferred leader; 'gregor cluster moves --cancel' ends all moves and their throttles: %w", human.Count(len(list), "move", "moves"), err)
	}
	var errs []error
	for _, m := range list {
		switch err := refused[m.Key()]; {
		case err == nil:
			cancelled = append(cancelled, m)
		case !errors.Is(err, kerr.NoReassignmentInProgress) && !errors.Is(err, kerr.UnknownTopicOrPartition):
			errs = append(errs, fmt.Errorf("cancel the move of %v: %w", m.Key(), err))
		}
	}
	if unordered := s.restoreOrder(ctx, cancelled); len(unordered) > 0 {
		warn("the earlier order of the replicas is lost for %s, such as %v, so another leader may be preferred; 'gregor cluster balance' evens out the leaders",
			human.Count(len(unordered), "partition", "partitions"), unordered[0])
	}
	return cancelled, errors.Join(errs...)
}

// restoreOrder gives the replicas of cancelled moves their earlier order, and returns the partitions for which it cannot.
func (s *Session) restoreOrder(ctx context.Context, cancelled []Running) (unordered []Key) {
	targets := map[Key][]int32{}
	for _, m := range cancelled {
		if m.Ordered && !slices.Equal(m.From, orderAfterCancel(m.Move)) {
			targets[m.Key()] = m.From
		}
	}
	refused, err := s.reassign(ctx, targets)
	for i, m := range cancelled {
		failed := targets[m.Key()] != nil && (err != nil || refused[m.Key()] != nil)
		if failed {
			cancelled[i].From = orderAfterCancel(m.Move)
		}
		if failed || !m.Ordered && len(m.From) > 1 {
			unordered = append(unordered, m.Key())
		}
	}
	return unordered
}

// orderAfterCancel returns the replicas as the controller leaves them: those of the target first, and the others by their ids.
func orderAfterCancel(m balance.Move) []int32 {
	return slices.Concat(Without(m.To, Without(m.To, m.From)), slices.Sorted(slices.Values(Without(m.From, m.To))))
}

func (s *Session) reassign(ctx context.Context, targets map[Key][]int32) (refused map[Key]error, err error) {
	err = s.Retry(ctx, cleanUpRetry, func() (err error) {
		refused, err = Reassign(ctx, s, targets, true)
		return err
	})
	return refused, err
}
