package share

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/consequence"
)

// MovedJob is the result of gregor share skip and retry. Its JSON names must not change, because scripts use them.
type MovedJob struct {
	Group string `json:"group"`
	extensions.JobChange
	Consequences consequence.List `json:"consequences,omitempty"` // only in a dry run
}

// Run first asks for jobs, which finds a leader that knows the request.
func (m MovedJob) Run(ctx context.Context, cl *kgo.Client, g *Group) (MovedJob, error) {
	partitions, err := JobFilter{Topic: m.Topic, Partition: m.Partition}.partitions(ctx, g)
	if err != nil {
		return m, err
	}
	_, leader, err := askJobs(ctx, newLogReader(cl), g.name, partitions[0], 0)
	if err != nil {
		return m, fmt.Errorf("%v: %w", partitions[0], err)
	}
	change := extensions.GroupJobChange{Group: g.name, JobChange: m.JobChange}
	answer, _, err := extensions.ChangeJob.Send(ctx, leader.Request, change)
	if answer.ErrorCode != 0 {
		err = admin.NewError(answer.ErrorCode, answer.ErrorMessage)
	}
	return m, err
}

// Preview returns the consequences, or an error if the group certainly lacks the job.
func (m MovedJob) Preview(ctx context.Context, cl *kgo.Client, g *Group) (MovedJob, error) {
	list, err := JobFilter{Topic: m.Topic, Partition: m.Partition, Limit: extensions.MaxJobs}.list(ctx, cl, g)
	switch {
	case err != nil:
		return m, errors.New(err.Error()) // the result is not partial
	case list.More == 0 && !list.Incomplete && !slices.ContainsFunc(list.Jobs, func(j Job) bool { return j.Offset == m.Offset }):
		return m, fmt.Errorf("it has no job at offset %d; 'gregor share jobs' shows them", m.Offset)
	}
	if err := cmp.Or(admin.CheckGroupRights(ctx, cl, g.name, kmsg.ACLOperationRead), admin.CheckMayRead(ctx, cl, []string{m.Topic})); err != nil {
		return m, err
	}
	job := fmt.Sprintf("the job at offset %d of %v", m.Offset, topicPartition{m.Topic, m.Partition})
	if m.Action != extensions.SkipJob {
		m.Consequences = consequence.List{{Kind: consequence.Repeats, Subject: g.name, Of: "records", Count: 1,
			Text: "A member gets " + job + " now, even if another one still works on it."}}
		return m, nil
	}
	c := consequence.Consequence{Kind: consequence.Skips, Subject: g.name, Of: "records", Count: 1, IsFinal: true,
		Text: "No member gets " + job + " again, and its key continues. "}
	settings, err := g.settings(ctx)
	switch letters := settings[prop.ErrorsDeadletterqueueTopicName.Name()]; {
	case err != nil:
		c.Text += "Assume that this cannot be undone, because the queue's dead-letter topic cannot be read."
	case letters == "":
		c.Text += "This cannot be undone, because the queue has no dead-letter topic."
	default:
		c.IsFinal = false
		c.Text += "It becomes a dead letter in " + letters + ", from where 'gregor share redrive --cause skipped' sends it back."
	}
	m.Consequences = consequence.List{c}
	return m, nil
}
