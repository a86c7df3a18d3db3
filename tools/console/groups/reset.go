package groups

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/a-h/templ"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/group"
	"github.com/gregorbroker/gregor/tools/admin/share"
	"github.com/gregorbroker/gregor/tools/console/web"
)

// maxPreviewRows limits a table of a preview. Its sums are those of all rows.
const maxPreviewRows = 100

// offsetChange is a row in the preview of a reset. Unknown offsets are -1.
type offsetChange struct {
	ids.TopicPartition
	previous, next, end int64
	problem             string // why the partition keeps its offset
}

func (c offsetChange) skipped() int64 {
	if c.problem != "" || c.previous < 0 {
		return 0
	}
	return max(c.next-c.previous, 0)
}

// repeated does not count offsets after the end of the log, which a group may have after a truncation.
func (c offsetChange) repeated() int64 {
	if c.problem != "" {
		return 0
	}
	return max(min(c.previous, c.end)-c.next, 0)
}

func (c offsetChange) effect() string {
	switch {
	case c.problem != "":
		return "keeps its offset: " + web.Text(c.problem)
	case c.previous < 0:
		return "gets its first offset"
	case c.skipped() > 0:
		return "skips " + web.Count(c.skipped(), "record", "records")
	case c.repeated() > 0:
		return "reads " + web.Count(c.repeated(), "record", "records") + " again"
	case c.previous != c.next:
		return "returns to the end of the log"
	}
	return "no change"
}

func sumChanges(changes []offsetChange, of func(offsetChange) int64) (sum int64) {
	for _, c := range changes {
		sum += of(c)
	}
	return sum
}

// exactOffsets returns the previewed offsets. The confirmed command names them, because "latest", a time or a shift
// may mean other offsets by then.
func exactOffsets(changes []offsetChange) group.ExactOffsets {
	out := group.ExactOffsets{}
	for _, c := range changes {
		if c.problem == "" {
			out[c.TopicPartition] = c.next
		}
	}
	return out
}

// checkUnmoved fails if an offset is no longer the old one of the preview.
func checkUnmoved(changes []offsetChange, current map[ids.TopicPartition]int64) error {
	for _, c := range changes {
		if now, ok := current[c.TopicPartition]; c.problem == "" && (ok && now != c.previous || !ok && c.previous >= 0) {
			return fmt.Errorf("the offset of %s-%d has changed since the preview; begin the reset again", c.Topic, c.Partition)
		}
	}
	return nil
}

func resetChoices(withShift bool) []web.Option {
	choices := []web.Option{{Value: "earliest", Text: "The earliest record"}, {Value: "latest", Text: "The end"},
		{Value: "time", Text: "A time"}, {Value: "offset", Text: "An offset"}}
	if withShift {
		choices = append(choices, web.Option{Value: "shift", Text: "The current offset plus a number"})
	}
	return choices
}

func topicChoices(topics []string) []web.Option {
	choices := []web.Option{{Value: "", Text: "All its topics"}}
	for _, topic := range topics {
		choices = append(choices, web.Option{Value: topic, Text: topic})
	}
	return choices
}

// resetCommand returns "group reset" or "share reset" with the input of the form.
func resetCommand(r *web.Request, name string, withShift bool) (web.Command, error) {
	c, partition := web.Gregor(name, r.Param("name")), r.Field("partition")
	if topic := r.Field("topic"); topic != "" {
		c = web.Gregor(name, r.Param("name"), topic)
	} else if partition != "" {
		return c, web.Invalid("Choose the topic of partition %s.", partition)
	}
	c, ok := c.Number("partition", partition)
	if !ok {
		return c, web.Invalid("Write the partition as a number from 0, or leave it empty for all.")
	}
	to, value := r.Field("to"), r.NumberField("value")
	number, notNumber := strconv.ParseInt(value, 10, 64)
	_, isTime := admin.ParseTime(value)
	switch {
	case (to == "earliest" || to == "latest") && value != "":
		return c, web.Invalid("This position needs no value. Remove %s, or choose a time or an offset.", value)
	case to == "earliest" || to == "latest":
		return c.Flag("to", to), nil
	case to == "time" && !isTime:
		return c, web.Invalid("Write a time like 2026-01-31 12:00, which is in UTC, or a duration like 15m before now.")
	case to == "time":
		return c.Flag("to", value), nil
	case to == "offset" && (notNumber != nil || number < 0):
		return c, web.Invalid("Write the offset as a whole number from 0.")
	case to == "offset":
		return c.Flag("to", admin.OffsetText(number)), nil
	case to == "shift" && withShift && notNumber != nil:
		return c, web.Invalid("Write a whole number, such as 1 to skip a record, or -100 to read 100 again.")
	case to == "shift" && withShift:
		return c.Flag("shift", strconv.FormatInt(number, 10)), nil
	}
	return c, web.Invalid("Choose the new position.")
}

// refusal returns the error of a dry run for a form. The commands report wrong input with errors that have no code.
func refusal(err error) error {
	if web.IsDenied(err) {
		return err
	}
	return web.Invalid("%v", cmp.Or(err, errors.New("the command has returned nothing")))
}

// activeMember is a member that prevents an action.
type activeMember struct{ client, host string }

func (g describedGroup) whyNot(verb string) templ.Component {
	var members []activeMember
	for _, m := range g.Members {
		members = append(members, activeMember{m.Client, m.Host})
	}
	return stopMembersFirst("group", verb, members)
}

func (q describedQueue) whyNot(verb string) templ.Component {
	var members []activeMember
	for _, m := range q.Members {
		members = append(members, activeMember{m.Client, m.Host})
	}
	return stopMembersFirst("queue", verb, members)
}

// groupResetForm has no fields for a group with members, so that the explanation appears at once.
func groupResetForm(r *web.Request) (web.View, error) {
	g, err := describeGroup(r)
	if err != nil {
		return web.View{}, err
	}
	view := web.View{Title: "Reset the offsets of " + label(g.Group), Parents: g.parents()}
	if len(g.Members) == 0 {
		view.Body = resetFields(r, g.topics(), true)
	}
	return view, nil
}

func planGroupReset(r *web.Request) (web.Plan, error) {
	g, err := describeGroup(r)
	if err != nil {
		return web.Plan{}, err
	} else if len(g.Members) > 0 {
		return web.Plan{Preview: g.whyNot("reset")}, nil
	}
	dryRun, err := resetCommand(r, "group reset", true)
	if err != nil {
		return web.Plan{}, err
	}
	results, err := web.Ask[group.Reset](r, dryRun)
	var changes []offsetChange
	for _, result := range results {
		for _, n := range result.Partitions {
			changes = append(changes, offsetChange{ids.TopicPartition{Topic: n.Topic, Partition: n.Partition}, n.Previous, n.Offset, n.End, n.Error})
		}
	}
	exact := exactOffsets(changes)
	if len(exact) == 0 {
		return web.Plan{}, refusal(err)
	}
	name := g.Group
	check := func(ctx context.Context, cl *kgo.Client) error {
		now, err := group.PlanReset(ctx, cl, name, group.Target{Offsets: exact})
		if err != nil {
			return err
		}
		current := map[ids.TopicPartition]int64{}
		for _, n := range now.Partitions {
			current[ids.TopicPartition{Topic: n.Topic, Partition: n.Partition}] = n.Previous
		}
		return cmp.Or(now.Err(), checkUnmoved(changes, current))
	}
	return web.Plan{Preview: resetPreview(changes, ""), Button: "Reset offsets", Check: check, Next: address("/group", name),
		Commands: []web.Command{web.Gregor("group reset", name).Flag("offsets", exact.Lists()...).Switch("execute", true)}}, nil
}

func queueResetForm(r *web.Request) (web.View, error) {
	q, err := describeQueue(r)
	if err != nil {
		return web.View{}, err
	}
	view := web.View{Title: "Reset the queue " + label(q.Group), Parents: q.parents()}
	if len(q.Members) == 0 {
		view.Body = resetFields(r, queueTopics(q.Report), false)
	}
	return view, nil
}

func planQueueReset(r *web.Request) (web.Plan, error) {
	q, err := describeQueue(r)
	if err != nil {
		return web.Plan{}, err
	} else if len(q.Members) > 0 {
		return web.Plan{Preview: q.whyNot("reset")}, nil
	}
	dryRun, err := resetCommand(r, "share reset", false)
	if err != nil {
		return web.Plan{}, err
	}
	results, err := web.Ask[share.Reset](r, dryRun.Switch("dry-run", true))
	if err != nil || len(results) != 1 {
		return web.Plan{}, refusal(err)
	}
	name, changes := q.Group, changesOf(results[0].Partitions)
	check := func(ctx context.Context, cl *kgo.Client) error {
		reports, err := share.Summarize(ctx, cl, []string{name})
		current := map[ids.TopicPartition]int64{}
		for _, report := range reports {
			for _, p := range report.Partitions {
				current[ids.TopicPartition{Topic: p.Topic, Partition: p.Partition}] = p.Start
			}
		}
		return cmp.Or(err, checkUnmoved(changes, current))
	}
	const consequence = "Records from the new offset on are delivered again, also finished ones, and their delivery counts begin at 0. " +
		"Dead letters that are not written yet are given up."
	return web.Plan{Preview: resetPreview(changes, consequence), Button: "Reset queue", Destroys: name, Check: check, Next: address("/queue", name),
		Commands: []web.Command{web.Gregor("share reset", name).Flag("offsets", exactOffsets(changes).Lists()...)}}, nil
}

func changesOf(starts []share.Start) (changes []offsetChange) {
	for _, s := range starts {
		changes = append(changes, offsetChange{ids.TopicPartition{Topic: s.Topic, Partition: s.Partition}, s.Previous, s.Start, s.End, ""})
	}
	return changes
}
