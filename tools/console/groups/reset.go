package groups

import (
	"cmp"
	"errors"
	"slices"
	"strconv"

	"github.com/a-h/templ"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/consequence"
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
	group.Effect
}

func (c offsetChange) effect() string {
	amount := func(n int64) string {
		return consequence.Consequence{Count: n, IsUpperBound: c.IsUpperBound}.Amount("record", "records")
	}
	switch {
	case c.problem != "":
		return "keeps its offset: " + web.Text(c.problem)
	case c.previous < 0:
		return "gets its first offset"
	case c.Skipped > 0 && c.Repeated > 0:
		return "skips " + amount(c.Skipped) + ", and reads " + amount(c.Repeated) + " again"
	case c.Skipped > 0:
		return "skips " + amount(c.Skipped)
	case c.Repeated > 0:
		return "reads " + amount(c.Repeated) + " again"
	case c.previous > c.end:
		return "returns to the end of the log"
	}
	return "no change"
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

// timeNotes returns the notes of a dry run with a time. The confirmed command has offsets instead, and so lacks them.
func timeNotes(list consequence.List) consequence.List {
	return slices.DeleteFunc(list, func(c consequence.Consequence) bool { return c.Of != group.TimeNote })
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
			changes = append(changes, offsetChange{ids.TopicPartition{Topic: n.Topic, Partition: n.Partition}, n.Previous, n.Offset, n.End, n.Error, n.Effect})
		}
	}
	exact := exactOffsets(changes)
	if len(exact) == 0 {
		return web.Plan{}, refusal(err)
	}
	plan := web.Plan{Preview: resetPreview(changes, timeNotes(results[0].Consequences)), Button: "Reset offsets", Next: address("/group", g.Group)}
	return web.Previewed(r, plan, web.Gregor("group reset", g.Group).Flag("offsets", exact.Lists()...), g.Group)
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
	var changes []offsetChange
	for _, s := range results[0].Partitions {
		changes = append(changes, offsetChange{ids.TopicPartition{Topic: s.Topic, Partition: s.Partition}, s.Previous, s.Start.Start, s.End, "", s.Effect})
	}
	plan := web.Plan{Preview: resetPreview(changes, timeNotes(results[0].Consequences)), Button: "Reset queue", Next: address("/queue", q.Group)}
	return web.Previewed(r, plan, web.Gregor("share reset", q.Group).Flag("offsets", exactOffsets(changes).Lists()...), q.Group)
}
