package scripts

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/group"
)

// This file has what kafka-consumer-groups, kafka-share-groups and kafka-streams-groups share.

var groupTimeout = option{name: "timeout", arg: "ms", number: true, help: "how long a failed request is repeated (default: 30000)"}

// terminalError is an error of an action that is printed as it is, to the standard error.
type terminalError struct{ error }

// groupAction is an action such as --describe.
type groupAction = func(context.Context, *call, *kgo.Client) error

// runGroupAction connects and runs an action. It prints errors like Kafka's scripts. Those for consumer groups and share
// groups then exit with 0, so programs can poll a group that does not exist yet. That for streams groups exits with 1,
// and so does a failed reset.
func (c *call) runGroupAction(ctx context.Context, kind string, action groupAction) error {
	err := c.connectAndRun(ctx, kind, action)
	if errors.As(err, new(usageError)) || errors.As(err, new(terminalError)) {
		return err
	}
	for _, err := range each(err) {
		c.printf("\nError: Executing %s group command failed due to %s\n", kind, exception(err, ""))
	}
	if err != nil {
		c.failReset()
	}
	if ctx.Err() != nil || err != nil && kind == "streams" {
		return errPrinted
	}
	return nil
}

// failReset lets a call that should change offsets exit with 1, unlike Kafka's script. Otherwise a program would start
// its consumers at the old offsets.
func (c *call) failReset() {
	if c.has("reset-offsets") && c.has("execute") {
		c.failed = true
	}
}

func (c *call) connectAndRun(ctx context.Context, kind string, action groupAction) error {
	var options []kgo.Opt
	if c.has("timeout") {
		options = append(options, kgo.RetryTimeout(time.Duration(max(c.number("timeout", 0), 1))*time.Millisecond))
	}
	cl, err := c.open(options...)
	if err != nil && kind == "share" && c.has("reset-offsets") { // as in resetShareOffsets, if the group cannot be described
		return terminalError{err}
	}
	if err != nil {
		return err
	}
	defer cl.Close()
	return action(ctx, c, cl)
}

// groupError returns the error of a group. It names the group if the call is about several.
func groupError(name string, of int, err error) error {
	if of > 1 {
		return fmt.Errorf("group %s: %s", name, exception(err, ""))
	}
	return err
}

// printPartitionError prints the error of a partition, or of a topic if the partition is -1.
func (c *call) printPartitionError(name string, p ids.TopicPartition, err error) {
	what := p.String()
	if p.Partition < 0 {
		what = "topic " + p.Topic
	}
	c.warnf("Error: group %s: %s: %s\n", name, what, inJava(err).Error())
}

// requireDescribe returns an error if one of the options lacks --describe. --state also goes with --list.
func (c *call) requireDescribe(options ...string) error {
	for _, name := range options {
		if c.has(name) && !c.has("describe") && (name != "state" || !c.has("list")) {
			return fmt.Errorf("Option(s) [%s] are unavailable given other options on the command line", name)
		}
	}
	return nil
}

// groupLister returns the groups of one script. With an error, it returns those of the brokers that have answered.
type groupLister func(context.Context, *kgo.Client) ([]group.Listed, error)

func groupsOfType(kind string) groupLister {
	return func(ctx context.Context, cl *kgo.Client) ([]group.Listed, error) {
		found, err := group.List(ctx, cl)
		return slices.DeleteFunc(found, func(g group.Listed) bool { return g.Type != kind }), err
	}
}

// listWithStates prints the names of groups. With --state it also prints their states, and accepts the valid ones as a filter.
func listWithStates(ctx context.Context, c *call, cl *kgo.Client, list groupLister, valid ...string) error {
	states, err := wordList(c.value("state"), "state", valid...)
	if err != nil {
		return err
	}
	found, err := list(ctx, cl)
	found = slices.DeleteFunc(found, func(g group.Listed) bool { return !matches(states, g.State) })
	width := 15
	for _, g := range found {
		width = max(width, len(c.text(g.Group)))
	}
	if c.has("state") {
		c.printf("%-*s STATE\n", width, "GROUP")
	}
	for _, g := range found {
		if c.has("state") {
			c.printf("%-*s %s\n", width, g.Group, g.State)
		} else {
			c.printf("%s\n", g.Group)
		}
	}
	return inJava(err)
}

// emptyGroups returns the selected groups that have this type and no members, and why the others must not be deleted.
// DeleteGroups would delete a group of any type. The argument otherType is the format of the error for such a group.
func (c *call) emptyGroups(kind string, listed []group.Listed, unlisted error, otherType string) (refused map[string]error, empty []string) {
	refused, states := map[string]error{}, map[string]string{}
	for _, g := range listed {
		if g.Type == kind {
			states[g.Group] = g.State
		}
	}
	names := slices.Compact(slices.Sorted(slices.Values(c.values["group"])))
	if c.has("all-groups") {
		names = slices.Sorted(maps.Keys(states))
	}
	for _, name := range names {
		switch state, found := states[name]; {
		case !found && unlisted != nil:
			refused[name] = errors.New("its type is not known")
		case !found:
			refused[name] = fmt.Errorf(otherType, name)
		case state != "Empty":
			refused[name] = &admin.Error{Err: kerr.NonEmptyGroup, Message: fmt.Sprintf("%s group '%s' is not EMPTY.", capitalized(kind), name)}
		default:
			empty = append(empty, name)
		}
	}
	return refused, empty
}

// chosenGroups returns the groups that the options select, sorted. With an error, some may be missing.
func chosenGroups(ctx context.Context, c *call, cl *kgo.Client, list groupLister) (names []string, err error) {
	names = slices.Clone(c.values["group"])
	if c.has("all-groups") {
		var found []group.Listed
		found, err = list(ctx, cl)
		for _, g := range found {
			names = append(names, g.Group)
		}
	}
	slices.Sort(names)
	return slices.Compact(names), inJava(err)
}

func printDeletions(c *call, kind string, results map[string]error) {
	var done, failed []string
	for _, name := range slices.Sorted(maps.Keys(results)) {
		if results[name] == nil {
			done = append(done, "'"+name+"'")
		} else {
			failed = append(failed, name)
		}
	}
	if len(failed) == 0 {
		c.printf("Deletion of requested %s groups (%s) was successful.\n", kind, strings.Join(done, ", "))
		return
	}
	c.printf("\nError: Deletion of some %s groups failed:\n", kind)
	for _, name := range failed {
		c.printf("* Group '%s' could not be deleted due to: %s\n", name, exception(results[name], ""))
	}
	list := strings.Join(done, ", ")
	if kind == "streams" {
		list += "."
	}
	if len(done) > 0 {
		c.printf("\nThese %s groups were deleted successfully: %s\n", kind, list)
	}
}

func coordinatorText(b kgo.BrokerMetadata) string {
	return fmt.Sprintf("%s:%d  (%d)", b.Host, b.Port, b.NodeID)
}

// parseTopics parses topics with partitions, such as orders:0,1. A topic without partitions stands for all of them.
func parseTopics(args []string) (kadm.TopicsSet, error) {
	set := kadm.TopicsSet{}
	for _, arg := range args {
		topic, list, given := strings.Cut(arg, ":")
		if known, ok := set[topic]; !given || ok && len(known) == 0 {
			set[topic] = map[int32]struct{}{}
			continue
		}
		for text := range strings.SplitSeq(list, ",") {
			p := bound(strings.TrimSpace(text), -1)
			if p < 0 {
				return nil, usage("Invalid partition '%s' specified in topic arg '%s''", text, arg)
			}
			set.Add(topic, int32(p))
		}
	}
	return set, nil
}

// namedPartitions returns the partitions of --topic in order, and their topics. A topic whose partitions are not known
// has the partition -1.
func (c *call) namedPartitions(ctx context.Context, cl *kgo.Client) (admin.Topics, []ids.TopicPartition, error) {
	set, err := parseTopics(c.values["topic"])
	if err != nil {
		return nil, nil, err
	}
	return (&group.Target{Topics: set}).Partitions(ctx, cl, nil)
}

// brokersForState asks for the brokers only with --state, which prints the address of a group's coordinator.
func brokersForState(ctx context.Context, c *call, cl *kgo.Client) ([]kmsg.MetadataResponseBroker, error) {
	if !c.has("state") {
		return nil, nil
	}
	known, err := admin.Brokers(ctx, cl)
	return known.Brokers, err
}
