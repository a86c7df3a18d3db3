package scripts

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/group"
	"github.com/gregorbroker/gregor/tools/human"
)

// streamsReport is a streams group, with the offsets of its active tasks if the options ask for them.
type streamsReport struct {
	*group.StreamsGroup
	partitions []ids.TopicPartition
	committed  map[ids.TopicPartition]kadm.OffsetResponse
	logs       map[ids.TopicPartition]admin.Range
}

func describeStreamsGroups(ctx context.Context, c *call, cl *kgo.Client) error {
	names, unlisted := chosenGroups(ctx, c, cl, streamsGroupsOf)
	reports, errs := concurrently(ctx, names, func(name string) (r streamsReport, err error) {
		if r.StreamsGroup, err = group.DescribeStreams(ctx, cl, name, c.has("topology")); err == nil && c.count("members", "state", "topology") == 0 {
			err = r.addOffsets(ctx, cl)
		}
		return r, err
	})
	brokers, err := brokersForState(ctx, c, cl)
	if err != nil {
		return err
	}
	failed := []error{unlisted}
	for i, r := range reports {
		switch {
		case errs[i] != nil:
			failed = append(failed, groupError(names[i], len(names), errs[i]))
		case c.has("state"):
			printStreamsState(c, r.StreamsGroup, brokers)
		case c.has("topology"):
			printTopology(c, r.StreamsGroup)
		case len(r.Members) == 0: // Kafka's script prints nothing
		case c.has("members"):
			printStreamsMembers(c, r.StreamsGroup)
		default:
			printStreamsOffsets(c, r)
		}
	}
	return errors.Join(failed...)
}

func (r *streamsReport) addOffsets(ctx context.Context, cl *kgo.Client) error {
	counts, topics, err := r.CountPartitions(ctx, cl)
	if err != nil {
		return err
	}
	inputs := r.Inputs()
	for _, m := range r.Members {
		for _, tasks := range m.Assignment.ActiveTasks {
			for _, topic := range inputs[tasks.SubtopologyID] {
				for _, p := range tasks.Partitions {
					if p < counts[topic] {
						r.partitions = append(r.partitions, ids.TopicPartition{Topic: topic, Partition: p})
					}
				}
			}
		}
	}
	slices.SortFunc(r.partitions, ids.TopicPartition.Compare)
	r.partitions = slices.Compact(r.partitions)
	if r.committed, err = group.Committed(ctx, cl, r.Group); err == nil {
		r.logs = admin.Position{}.Resolve(ctx, cl, topics, r.partitions)
	}
	return err
}

// streamsColumn is a column of kafka-streams-groups, which is as wide as its widest cell, or wider.
type streamsColumn struct {
	head    string
	least   int
	verbose bool // it is shown only with --verbose
	joined  bool // no blank follows it
}

func (c *call) streamsTable(columns []streamsColumn, rows [][]string) {
	lines := make([]strings.Builder, len(rows)+1)
	for i, column := range columns {
		if column.verbose && !c.has("verbose") {
			continue
		}
		texts, width, separator := []string{column.head}, column.least, " "
		for _, row := range rows {
			if texts = append(texts, c.text(row[i])); i < len(columns)-1 {
				width = max(width, len(c.text(row[i])))
			}
		}
		if column.joined || i == len(columns)-1 {
			separator = ""
		}
		for line, text := range texts {
			fmt.Fprintf(&lines[line], "%-*s%s", width, text, separator)
		}
	}
	for i := range lines {
		fmt.Fprintln(c.out, lines[i].String())
	}
}

func printStreamsOffsets(c *call, r streamsReport) {
	var rows [][]string
	for _, tp := range r.partitions {
		at, isCommitted := r.committed[tp]
		log, current, epoch, lag := r.logs[tp], "-", "-", "-"
		switch err := cmp.Or(at.Err, log.Err); {
		case err != nil:
			c.failed = true
			c.printPartitionError(r.Group, tp, err)
		case isCommitted:
			current, epoch, lag = fmt.Sprint(at.At), human.Dash(int64(at.LeaderEpoch)), fmt.Sprint(log.End-at.At)
		default:
			lag = fmt.Sprint(log.End - log.Start)
		}
		rows = append(rows, cells(r.Group, tp.Topic, tp.Partition, current, epoch, human.Dash(log.End), lag))
	}
	last := streamsColumn{head: "OFFSET-LAG"}
	if c.has("verbose") {
		last.least = 15
	}
	c.streamsTable([]streamsColumn{{head: "GROUP", least: 15}, {head: "TOPIC", least: 15}, {head: "PARTITION", least: 10},
		{head: "CURRENT-OFFSET", least: 15, verbose: true}, {head: "LEADER-EPOCH", least: 15, verbose: true}, {head: "LOG-END-OFFSET", least: 15, verbose: true}, last}, rows)
}

func printStreamsState(c *call, g *group.StreamsGroup, brokers []kmsg.MetadataResponseBroker) {
	if g.State == "Empty" {
		c.printf("\nError: Streams group '%s' has no active members.\n", g.Group) // the exit code is 0, as Kafka's
	}
	coordinator, assignor := fmt.Sprintf("(%d)", g.Coordinator), ""
	for _, b := range brokers {
		if b.NodeID == g.Coordinator {
			coordinator = fmt.Sprintf("%s:%d %s", b.Host, b.Port, coordinator)
		}
	}
	if g.AssignorName != nil {
		assignor = *g.AssignorName
	}
	c.streamsTable([]streamsColumn{{head: "GROUP", least: 15}, {head: "COORDINATOR (ID)", least: 25}, {head: "ASSIGNOR", least: 15}, {head: "STATE", least: 25},
		{head: "GROUP-EPOCH", least: 15, verbose: true}, {head: "TARGET-ASSIGNMENT-EPOCH", least: 25, verbose: true}, {head: "#MEMBERS"}},
		[][]string{cells(g.Group, coordinator, assignor, g.State, g.Epoch, g.AssignmentEpoch, len(g.Members))})
}

func printStreamsMembers(c *call, g *group.StreamsGroup) {
	topologyEpoch := "-"
	if g.Topology != nil {
		topologyEpoch = fmt.Sprint(g.Topology.Epoch)
	}
	var rows [][]string
	for i := range g.Members {
		m, protocol := &g.Members[i], "streams"
		if m.IsClassic {
			protocol = "classic"
		}
		tasks := assignmentText("", m.Assignment)
		if c.has("verbose") {
			tasks += assignmentText("TARGET-", m.TargetAssignment)
		}
		rows = append(rows, cells(g.Group, g.AssignmentEpoch, topologyEpoch, m.MemberID, protocol, m.MemberEpoch, m.ProcessID, m.ClientID, tasks))
	}
	slices.SortFunc(rows, slices.Compare)
	c.streamsTable([]streamsColumn{{head: "GROUP", least: 15}, {head: "TARGET-ASSIGNMENT-EPOCH", least: 25, verbose: true},
		{head: "TOPOLOGY-EPOCH", least: 15, verbose: true, joined: true}, {head: "MEMBER", least: 15}, {head: "MEMBER-PROTOCOL", least: 15, verbose: true},
		{head: "MEMBER-EPOCH", least: 15, verbose: true}, {head: "PROCESS", least: 15}, {head: "CLIENT-ID", least: 15}, {head: "ASSIGNMENTS"}}, rows)
}

// assignmentText returns a text like "ACTIVE: 0:[0,1]; 1:[0]; STANDBY: 1:[1]; ".
func assignmentText(prefix string, a kmsg.StreamsAssignment) string {
	var out strings.Builder
	for i, list := range [][]kmsg.TaskIDs{a.ActiveTasks, a.StandbyTasks, a.WarmupTasks} {
		if len(list) > 0 {
			out.WriteString(prefix + []string{"ACTIVE", "STANDBY", "WARMUP"}[i] + ": ")
		}
		for _, tasks := range list {
			fmt.Fprintf(&out, "%s:[%s]; ", tasks.SubtopologyID, human.Join(tasks.Partitions, ","))
		}
	}
	return out.String()
}
