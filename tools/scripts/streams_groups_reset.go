package scripts

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tools/admin/group"
)

func resetStreamsOffsets(ctx context.Context, c *call, cl *kgo.Client) error {
	if err := c.checkResetScope("--all-input-topics, --input-topic"); err != nil {
		return err
	}
	names, unlisted := chosenGroups(ctx, c, cl, streamsGroupsOf)
	targets, err := c.resetTargets(names)
	if err != nil {
		return err
	}
	var groups group.Names
	if c.count("delete-all-internal-topics", "delete-internal-topic") > 0 {
		listed, err := group.List(ctx, cl)
		if err != nil {
			return inJava(err) // a group that is not listed may own one of the topics
		}
		groups = group.NamesOf(listed)
	}
	names = slices.Sorted(maps.Keys(targets))
	plans, errs := concurrently(ctx, names, func(name string) (*group.Reset, error) {
		return c.resetStreamsGroup(ctx, cl, name, targets[name], groups)
	})
	for i, plan := range plans {
		if errors.Is(errs[i], errNotInput) {
			errs[i] = nil
			c.printf("\nError: One or more topics are not part of the group '%s'.\n", names[i])
			c.failReset()
		}
		if plan != nil && plan.Err() != nil {
			c.failed = true
		}
		if plan != nil && groups != nil {
			c.deleteAfterReset(ctx, cl, plan, groups)
		}
	}
	return c.reportResets(names, plans, errs, unlisted, func(rows [][]string) {
		for _, row := range rows {
			c.printf("\n%-30s %-30s %-10s %-15s", row[0], row[1], row[2], row[3])
		}
		c.printf("\n")
	})
}

var errNotInput = errors.New("the group has no committed offset in one of the partitions")

// resetStreamsGroup checks all options of a group, and then commits the new offsets.
func (c *call) resetStreamsGroup(ctx context.Context, cl *kgo.Client, name string, t group.Target, groups group.Names) (*group.Reset, error) {
	g, err := group.DescribeStreams(ctx, cl, name, false)
	if errors.Is(err, kerr.GroupIDNotFound) && len(t.Topics) > 0 {
		// A group of another type gets the same error, but has offsets.
		if committed, fetchErr := group.Committed(ctx, cl, name); fetchErr == nil && len(committed) == 0 {
			return nil, errNotInput
		}
	}
	if err != nil {
		return nil, err
	}
	own, _ := g.InternalTopics(groups)
	for _, topic := range c.values["delete-internal-topic"] {
		if !slices.Contains(own, topic) {
			return nil, fmt.Errorf("'%s' is not an internal topic of the group '%s', so nothing is changed; kafka-topics.sh deletes other topics", topic, name)
		}
	}
	t.OnlySources = true
	plan, err := group.PlanReset(ctx, cl, name, t)
	if err != nil {
		return nil, err
	}
	if len(t.Topics) > 0 && checkPartitions(plan) == nil && slices.ContainsFunc(plan.Partitions, func(n group.NewOffset) bool {
		return n.Previous < 0 && (n.Err == nil || errors.Is(n.Err, group.ErrNotCommitted))
	}) {
		return nil, errNotInput
	}
	if err := checkPlan(plan); err != nil {
		return nil, err
	}
	if plan.Streams = g; c.has("execute") {
		plan.Commit(ctx, cl)
	}
	return plan, nil
}

// deleteAfterReset deletes the internal topics that the options name. It keeps them unless all offsets are committed.
func (c *call) deleteAfterReset(ctx context.Context, cl *kgo.Client, plan *group.Reset, groups group.Names) {
	if plan.Err() != nil {
		c.printf("\nError: The internal topics of group '%s' are kept, because not all offsets are reset.\n", plan.Group)
		return
	}
	topics := slices.Compact(slices.Sorted(slices.Values(c.values["delete-internal-topic"])))
	if c.has("delete-all-internal-topics") {
		topics = c.ownTopics(plan.Streams, groups)
	}
	_, err := group.DeleteTopics(ctx, cl, topics)
	for _, err := range each(inJava(err)) {
		c.printf("\nError: Deleting internal topics for group '%s' failed due to %s\n", plan.Group, err.Error())
	}
}
