package scripts

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/share"
	"github.com/gregorbroker/gregor/tools/human"
)

func describeShareGroups(ctx context.Context, c *call, cl *kgo.Client) error {
	names, unlisted := chosenGroups(ctx, c, cl, shareGroupsOf)
	if len(names) == 0 {
		return unlisted
	}
	found, failed := share.AskGroups(ctx, cl, names), []error{unlisted}
	var progress map[string]share.Offsets
	if c.count("members", "state") == 0 {
		progress = share.AskOffsets(ctx, cl, names...)
	}
	for _, name := range names {
		switch g, err := found[name], cmp.Or(found[name].Err, progress[name].Err); {
		case err != nil:
			failed = append(failed, groupError(name, len(names), err))
		case c.has("members"):
			printShareMembers(c, g)
		case c.has("state"):
			printShareState(c, g)
		default:
			printShareOffsets(c, name, progress[name])
		}
	}
	return errors.Join(failed...)
}

// verboseColumns prints rows with c.columns. Without --verbose, it leaves out the columns from `from` up to `to`.
func (c *call) verboseColumns(from, to int, widths []int, rows [][]string) {
	if !c.has("verbose") {
		widths = slices.Delete(widths, from, to)
		for i := range rows {
			rows[i] = slices.Delete(rows[i], from, to)
		}
	}
	c.columns(widths, rows)
}

func printShareOffsets(c *call, name string, progress share.Offsets) {
	partitions := progress.ByPartition()
	if len(partitions) == 0 {
		c.printf("\nShare group '%s' has no offset information.\n", name)
		return
	}
	rows := [][]string{{"GROUP", "TOPIC", "PARTITION", "LEADER-EPOCH", "START-OFFSET", "LAG"}}
	for _, tp := range slices.SortedFunc(maps.Keys(partitions), ids.TopicPartition.Compare) {
		p := partitions[tp]
		if err := admin.NewError(p.ErrorCode, p.ErrorMessage); err != nil {
			c.printPartitionError(name, tp, err)
		}
		if p.ErrorCode != 0 || p.StartOffset < 0 {
			p.LeaderEpoch, p.StartOffset, p.Lag = -1, -1, -1
		}
		rows = append(rows, cells(name, tp.Topic, tp.Partition, human.Dash(int64(p.LeaderEpoch)), human.Dash(p.StartOffset), human.Dash(p.Lag)))
	}
	c.verboseColumns(3, 4, []int{15, 15, 10, 13, 13}, rows)
}

func warnOfEmptyShareGroup(c *call, g share.Description) {
	if g.GroupState == "Empty" {
		c.warnf("\nShare group '%s' has no active members.\n", g.GroupID)
	}
}

func printShareState(c *call, g share.Description) {
	warnOfEmptyShareGroup(c, g)
	c.verboseColumns(3, 5, []int{15, 25, 15, 12, 17}, [][]string{{"GROUP", "COORDINATOR (ID)", "STATE", "GROUP-EPOCH", "ASSIGNMENT-EPOCH", "#MEMBERS"},
		cells(g.GroupID, coordinatorText(g.Coordinator), g.GroupState, g.GroupEpoch, g.AssignmentEpoch, len(g.Members))})
}

func printShareMembers(c *call, g share.Description) {
	if warnOfEmptyShareGroup(c, g); len(g.Members) == 0 {
		return
	}
	var rows [][]string
	for i := range g.Members {
		m, count := &g.Members[i], 0
		var topics []string
		for _, t := range m.Assignment.TopicPartitions {
			slices.Sort(t.Partitions)
			topics, count = append(topics, t.Topic+":"+human.Join(t.Partitions, ",")), count+len(t.Partitions)
		}
		slices.Sort(topics)
		rows = append(rows, cells(g.GroupID, m.MemberID, m.ClientHost, m.ClientID, count, m.MemberEpoch, strings.Join(topics, ";")))
	}
	slices.SortFunc(rows, slices.Compare)
	c.verboseColumns(5, 6, []int{15, 15, 15, 15, 12, 13}, slices.Insert(rows, 0, cells("GROUP", "CONSUMER-ID", "HOST", "CLIENT-ID", "#PARTITIONS", "MEMBER-EPOCH", "ASSIGNMENT")))
}
