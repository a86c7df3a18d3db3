package scripts

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tools/admin/group"
	"github.com/gregorbroker/gregor/tools/human"
)

func describeGroups(ctx context.Context, c *call, cl *kgo.Client) error {
	names, unlisted := chosenGroups(ctx, c, cl, consumerGroupsOf)
	reports, errs := concurrently(ctx, names, func(name string) (*group.Report, error) { return group.Describe(ctx, cl, name) })
	brokers, err := brokersForState(ctx, c, cl)
	if err != nil {
		return err
	}
	failed := []error{unlisted}
	for i, r := range reports {
		switch {
		case r == nil && errors.Is(errs[i], kerr.GroupIDNotFound), r != nil && r.Streams != nil:
			failed = append(failed, errors.New(exception(kerr.GroupIDNotFound, "Group "+names[i]+" not found.")))
		case r == nil:
			failed = append(failed, groupError(names[i], len(names), errs[i]))
		case c.has("state"): // with a report, the errors concern only the offsets
			printState(c, r, brokers)
		case c.has("members"):
			printMembers(c, r)
		default:
			printOffsets(c, r)
			failed = append(failed, inJava(errs[i]))
		}
	}
	return errors.Join(failed...)
}

// printGroupState prints a message if the group is not stable. It returns false if there is no row to print
// or the group does not exist.
func printGroupState(c *call, r *group.Report, rows int) bool {
	switch r.State {
	case "Dead":
		c.printf("\nError: Consumer group '%s' does not exist.\n", r.Group)
	case "Empty":
		c.warnf("\nConsumer group '%s' has no active members.\n", r.Group)
	case "PreparingRebalance", "CompletingRebalance", "Assigning", "Reconciling":
		c.warnf("\nWarning: Consumer group '%s' is rebalancing.\n", r.Group)
	}
	return r.State != "Dead" && rows > 0
}

func printOffsets(c *call, r *group.Report) {
	// Kafka's script counts nothing where the group has no offset, and shows such a partition only if it has a member.
	partitions := slices.DeleteFunc(slices.Clone(r.Partitions), func(p group.Partition) bool { return p.Committed < 0 && p.Member == "" })
	if !printGroupState(c, r, len(partitions)) {
		return
	}
	members := map[string]group.Member{}
	for _, m := range r.Members {
		members[m.ID] = m
	}
	// They are sorted by the member's number of partitions, highest first; partitions without a member come last
	slices.SortStableFunc(partitions, func(a, b group.Partition) int {
		return cmp.Or(cmp.Compare(members[b.Member].Partitions, members[a.Member].Partitions), cmp.Compare(a.Member, b.Member),
			cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	rows := [][]string{{"GROUP", "TOPIC", "PARTITION", "CURRENT-OFFSET", "LOG-END-OFFSET", "LAG", "CONSUMER-ID", "HOST", "CLIENT-ID"}}
	for _, p := range partitions {
		m := members[p.Member]
		if p.Committed < 0 {
			p.Lag = -1
		}
		rows = append(rows, []string{r.Group, p.Topic, fmt.Sprint(p.Partition), human.Dash(p.Committed), human.Dash(p.End), human.Dash(p.Lag),
			human.OrDash(m.ID), human.OrDash(m.Host), human.OrDash(m.Client)})
	}
	c.columns([]int{15, 15, 10, 15, 15, 15, 15, 15}, rows)
}

func printMembers(c *call, r *group.Report) {
	printGroupState(c, r, len(r.Members))
	rows := [][]string{{"GROUP", "CONSUMER-ID", "HOST", "CLIENT-ID", "#PARTITIONS", ""}}
	least := []int{15, 15, 15, 15, 15}
	static := slices.ContainsFunc(r.Members, func(m group.Member) bool { return m.Instance != "" })
	if static {
		rows[0], least = slices.Insert(rows[0], 2, "GROUP-INSTANCE-ID"), slices.Insert(least, 2, 17)
	}
	for _, m := range r.Members {
		row := []string{r.Group, m.ID, m.Host, m.Client, fmt.Sprint(m.Partitions), ""}
		if static {
			row = slices.Insert(row, 2, m.Instance)
		}
		rows = append(rows, row)
	}
	c.columns(least, rows)
}

func printState(c *call, r *group.Report, brokers []kmsg.MetadataResponseBroker) {
	if !printGroupState(c, r, 1) {
		return
	}
	coordinator := fmt.Sprintf("(%d)", r.Coordinator)
	for _, b := range brokers {
		if b.NodeID == r.Coordinator {
			coordinator = coordinatorText(kgo.BrokerMetadata{NodeID: b.NodeID, Host: b.Host, Port: b.Port})
		}
	}
	head := []string{"GROUP", "COORDINATOR (ID)", "ASSIGNMENT-STRATEGY", "STATE", "#MEMBERS"}
	row := []string{r.Group, coordinator, human.OrDash(r.Assignor), r.State, fmt.Sprint(len(r.Members))}
	least := []int{15, 25, 20, 20}
	if c.has("verbose") {
		epoch := human.Dash(int64(r.Epoch))
		head, row = slices.Insert(head, 4, "GROUP-EPOCH", "TARGET-ASSIGNMENT-EPOCH"), slices.Insert(row, 4, epoch, epoch)
		least = append(least, 15, 25)
	}
	c.columns(least, [][]string{head, row})
}
