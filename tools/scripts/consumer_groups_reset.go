package scripts

import (
	"bytes"
	"cmp"
	"context"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/internal/lazyregexp"
	"github.com/gregorbroker/gregor/internal/textfile"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/group"
)

// checkResetScope returns an error unless the options select partitions and their new offsets.
func (c *call) checkResetScope(scopes string) error {
	if c.count("all-topics", "topic", "from-file") == 0 {
		return usage("One of the reset scopes should be defined: %s.", scopes)
	}
	if c.count(resetScenarios...) == 0 {
		return usage("Option '[reset-offsets]' requires one of the following scenarios: [%s]", strings.Join(resetScenarios, ", "))
	}
	return nil
}

func resetOffsets(ctx context.Context, c *call, cl *kgo.Client) error {
	if err := c.checkResetScope("--all-topics, --topic"); err != nil {
		return err
	}
	names, unlisted := chosenGroups(ctx, c, cl, consumerGroupsOf)
	targets, err := c.resetTargets(names)
	if err != nil {
		return err
	}
	names = slices.Sorted(maps.Keys(targets))
	plans, errs := concurrently(ctx, names, func(name string) (*group.Reset, error) {
		plan, err := group.PlanReset(ctx, cl, name, targets[name])
		if err == nil {
			err = checkPlan(plan)
		}
		if err != nil {
			return nil, err
		}
		if c.has("execute") {
			plan.Commit(ctx, cl)
		}
		return plan, nil
	})
	return c.reportResets(names, plans, errs, unlisted, c.resetTable)
}

// reportResets prints the plans, and returns the errors of the groups without one.
func (c *call) reportResets(names []string, plans []*group.Reset, errs []error, unlisted error, table func(rows [][]string)) error {
	failed := []error{unlisted}
	for i, err := range errs {
		if active, ok := errors.AsType[*group.ActiveError](err); ok {
			c.printf("\nError: Assignments can only be reset if the group '%s' is inactive, but the current state is %s.\n", names[i], active.State)
			c.failReset()
		} else if err != nil {
			failed = append(failed, groupError(names[i], len(names), err))
		}
	}
	err := errors.Join(failed...)
	if plans = slices.DeleteFunc(plans, func(p *group.Reset) bool { return p == nil }); len(plans) > 0 || err == nil {
		printResets(c, plans, table)
	}
	return err
}

// resetTargets returns what the options ask for, for each group that they concern.
func (c *call) resetTargets(names []string) (map[string]group.Target, error) {
	targets := map[string]group.Target{}
	if c.has("from-file") {
		file, err := readResetFile(c.value("from-file"))
		if err != nil {
			return nil, err
		}
		for _, name := range names {
			wanted := map[ids.TopicPartition]int64{}
			maps.Copy(wanted, file[""])
			if maps.Copy(wanted, file[name]); len(wanted) > 0 {
				targets[name] = group.Target{Offsets: wanted}
			} else if !c.has("all-groups") {
				c.printf("\nError: No reset plan for group %s found.\n", name)
				c.failReset()
			}
		}
		if len(targets) == 0 && c.has("all-groups") {
			return nil, fmt.Errorf("%s names no group of this cluster", c.value("from-file"))
		}
		return targets, nil
	}
	to, badPosition := c.position(time.Now())
	topics, badTopic := parseTopics(c.values["topic"])
	t := group.Target{Topics: topics, Current: c.has("to-current"), To: to}
	if c.has("all-topics") {
		t.Topics = nil
	}
	if c.has("shift-by") {
		t.Shift = new(c.number("shift-by", 0))
	}
	for _, name := range names {
		targets[name] = t
	}
	return targets, cmp.Or(badPosition, badTopic)
}

// checkPlan refuses a whole plan with a mistyped topic or partition, or with nothing to shift, as Kafka's scripts do.
func checkPlan(plan *group.Reset) error {
	for _, n := range plan.Partitions {
		if errors.Is(n.Err, group.ErrNotCommitted) {
			return usage("Cannot shift offset for partition %s-%d since there is no current committed offset", n.Topic, n.Partition)
		}
	}
	return checkPartitions(plan)
}

func checkPartitions(plan *group.Reset) error {
	var absent []string
	for _, n := range plan.Partitions {
		switch {
		case !errors.Is(n.Err, kerr.UnknownTopicOrPartition):
		case n.Partition < 0:
			return errors.New(explain(n.Err, ""))
		default:
			absent = append(absent, fmt.Sprintf("%s-%d", n.Topic, n.Partition))
		}
	}
	if len(absent) > 0 {
		return fmt.Errorf(`The partitions "%s" do not exist`, strings.Join(absent, ","))
	}
	return nil
}

// position returns the position that an option such as --to-earliest names. The default is the end.
func (c *call) position(now time.Time) (p admin.Position, err error) {
	p.Earliest = c.has("to-earliest")
	if c.has("to-offset") {
		p.Offset = new(c.number("to-offset", 0))
	}
	if c.count("to-datetime", "by-duration") > 0 {
		p.Time, err = c.resetTime(now)
	}
	return p, err
}

// isoDuration is the format of --by-duration. It is a subset of the ISO 8601 durations.
var isoDuration = lazyregexp.New(`^P(?:(\d+)D)?(?:T(?:(\d+)H)?(?:(\d+)M)?(?:(\d+(?:\.\d+)?)S)?)?$`)

// resetTime returns the time that --to-datetime or --by-duration specifies.
func (c *call) resetTime(now time.Time) (time.Time, error) {
	if c.has("by-duration") {
		m := isoDuration.FindStringSubmatch(strings.ToUpper(c.value("by-duration")))
		if m == nil || strings.Join(m[1:], "") == "" {
			return now, errors.New("Text cannot be parsed to a Duration")
		}
		agoMs := 0.0 // a time.Duration would overflow after 292 years
		for i, unit := range []time.Duration{24 * time.Hour, time.Hour, time.Minute, time.Second} {
			n, _ := strconv.ParseFloat(m[i+1], 64) // 0 for a missing part
			agoMs += n * float64(unit.Milliseconds())
		}
		return time.UnixMilli(now.UnixMilli() - int64(min(agoMs, float64(now.UnixMilli())))), nil
	}
	for _, layout := range []string{"2006-01-02T15:04:05.000", "2006-01-02T15:04:05.000Z07:00", "2006-01-02T15:04:05.000Z0700", "2006-01-02T15:04:05.000Z07"} {
		if t, err := time.Parse(layout, c.value("to-datetime")); err == nil {
			return time.UnixMilli(max(t.UnixMilli(), 0)), nil
		}
	}
	return now, fmt.Errorf("Unparseable date: \"%s\"", c.value("to-datetime"))
}

// readResetFile returns the offsets of each group. The lines of the file are group,topic,partition,offset, or
// topic,partition,offset, which is returned for the group "".
func readResetFile(file string) (map[string]map[ids.TopicPartition]int64, error) {
	text, err := textfile.ReadFile(file)
	if err != nil {
		return nil, err
	}
	r := csv.NewReader(bytes.NewReader(text))
	r.FieldsPerRecord, r.TrimLeadingSpace = -1, true
	out := map[string]map[ids.TopicPartition]int64{}
	for {
		row, err := r.Read()
		if errors.Is(err, io.EOF) {
			return out, nil
		} else if err != nil {
			return nil, fmt.Errorf("%s: %w", file, err)
		}
		for i := range row {
			row[i] = strings.TrimSpace(row[i])
		}
		if strings.Join(row, "") == "" {
			continue
		}
		if len(row) == 3 {
			row = slices.Insert(row, 0, "")
		}
		line, _ := r.FieldPos(0)
		offset, err := strconv.ParseInt(row[len(row)-1], 10, 64)
		if len(row) != 4 || err != nil || offset < 0 || bound(row[2], -1) < 0 {
			return nil, fmt.Errorf("%s, line %d: write topic,partition,offset or group,topic,partition,offset", file, line)
		}
		if out[row[0]] == nil {
			out[row[0]] = map[ids.TopicPartition]int64{}
		}
		out[row[0]][ids.TopicPartition{Topic: row[1], Partition: int32(bound(row[2], -1))}] = offset
	}
}

func (c *call) resetTable(rows [][]string) { c.columns([]int{15, 15, 10}, rows) }

// printResets prints the new offsets as a table or as CSV. Partitions with an error get no row.
func printResets(c *call, plans []*group.Reset, table func(rows [][]string)) {
	rows := [][]string{{"GROUP", "TOPIC", "PARTITION", "NEW-OFFSET"}}
	for _, plan := range plans {
		for _, n := range plan.Partitions {
			tp := ids.TopicPartition{Topic: n.Topic, Partition: n.Partition}
			switch {
			case n.Err != nil:
				c.printPartitionError(plan.Group, tp, n.Err)
				c.failReset()
				continue
			case n.Offset != n.Requested:
				c.warnf("WARN: New offset (%d) is outside the log of topic partition %s. Value will be set to %d\n", n.Requested, tp.String(), n.Offset)
			case n.Offset == n.End && c.count("to-datetime", "by-duration") > 0 && !c.has("export"):
				c.printf("\nWarn: Partition %d from topic %s is empty. Falling back to latest known offset.\n", n.Partition, n.Topic)
			}
			rows = append(rows, cells(plan.Group, n.Topic, n.Partition, n.Offset))
		}
	}
	if !c.has("export") {
		table(rows)
		return
	}
	for _, row := range rows[1:] {
		if len(c.values["group"]) != 1 {
			c.printf("%s,", quoted(row[0]))
		}
		c.printf("%s,%s,%s\n", quoted(row[1]), row[2], row[3])
	}
	fmt.Fprintln(c.out)
}

// quoted returns a name in the format of Kafka's CSV writer, which puts long names and names with special characters
// in quotes.
func quoted(s string) string {
	if len(s) > 24 || strings.ContainsFunc(s, func(r rune) bool { return r <= ',' }) {
		return `"` + strings.ReplaceAll(s, `"`, `""`) + `"`
	}
	return s
}

func deleteOffsets(ctx context.Context, c *call, cl *kgo.Client) error {
	topics, partitions, err := c.namedPartitions(ctx, cl)
	if err == nil {
		deletePartitionOffsets(ctx, c, cl, topics, partitions)
	}
	return err
}

// deletePartitionOffsets deletes committed offsets, and prints the results. The partition -1 stands for the error of its topic.
func deletePartitionOffsets(ctx context.Context, c *call, cl *kgo.Client, topics admin.Topics, partitions []ids.TopicPartition) {
	name, set := c.value("group"), kadm.TopicsSet{}
	for _, p := range partitions {
		if p.Partition >= 0 {
			set.Add(p.Topic, p.Partition)
		}
	}
	deleted, err := group.DeleteOffsets(ctx, cl, name, set)
	rows := [][]string{{"TOPIC", "PARTITION", "STATUS         "}}
	failed := false
	for _, p := range partitions {
		number, e, status := fmt.Sprint(p.Partition), cmp.Or(err, admin.ResultOf(deleted[p.Topic], p.Partition)), "Successful"
		if p.Partition < 0 {
			number, e = "-", topics.Err(p.Topic)
		}
		if e != nil {
			status, failed = "Error: "+exception(e, ""), true
		}
		rows = append(rows, []string{p.Topic, number, fmt.Sprintf("%-15s", status)})
	}
	switch {
	case err != nil:
		c.printf("\nError: %s\n", explain(err, ""))
	case failed:
		c.printf("\nError: Encountered some partition-level error, see the follow-up details.\n")
	default:
		c.printf("Request succeeded for deleting offsets from group %s.\n", name)
	}
	c.columns([]int{15, 10}, rows)
}
