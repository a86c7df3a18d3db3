package preview

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/activity"
	"github.com/gregorbroker/gregor/tools/admin/consequence"
	"github.com/gregorbroker/gregor/tools/admin/topic"
	"github.com/gregorbroker/gregor/tools/human"
)

// Outcome is the preview for one of several topics.
type Outcome struct {
	Consequences consequence.List
	Err          error // with which the cluster would reject the change
}

// Deletion previews the deletion of topics.
type Deletion struct {
	Purge bool
	ID    string // with Purge: chooses among the topics that have or had a name
	// IsShown adds the records, clients and groups of each topic. That asks all brokers, and reads the offsets of all groups.
	IsShown bool
}

// Run returns an entry for each name.
func (d Deletion) Run(ctx context.Context, cl *kgo.Client, names ...string) (map[string]Outcome, error) {
	found, err := admin.FindTopics(ctx, cl, names...)
	if err != nil {
		return nil, err
	}
	answers, err := askController(ctx, cl, names)
	if err != nil {
		return nil, err
	}
	out := map[string]Outcome{}
	var existing []string
	for _, name := range names {
		answer := answers[name]
		if d.Purge {
			id, isDeleted, err := topic.FindPurged(ctx, cl, name, d.ID)
			if err != nil || isDeleted {
				out[name] = describePurge(name, id, answer, err)
				continue
			}
		}
		if err := cmp.Or(kerr.ErrorForCode(found[name].ErrorCode), admin.NewError(answer.ErrorCode, answer.Message)); err != nil {
			out[name] = Outcome{Err: err}
			continue
		}
		existing = append(existing, name)
	}
	isFinal := func(name string) bool { return d.Purge || answers[name].KeptMs < extensions.MinKeptMs }
	logs := &logs{}
	if d.IsShown || slices.ContainsFunc(existing, isFinal) {
		logs = readLogs(ctx, cl, existing)
	}
	for _, name := range existing {
		id := ids.UUID(found[name].TopicID).String()
		out[name] = Outcome{Consequences: consequence.List{d.describe(name, id, logs.countAll(name), answers[name])}}
	}
	if d.IsShown && len(existing) > 0 {
		addUsers(ctx, cl, existing, out)
	}
	return out, nil
}

func describePurge(name string, id ids.TopicID, answer extensions.DeletionOutcome, err error) Outcome {
	if answer.ErrorCode == kerr.TopicAuthorizationFailed.Code || answer.ErrorCode == kerr.TopicDeletionDisabled.Code {
		err = kerr.ErrorForCode(answer.ErrorCode)
	}
	if err != nil {
		return Outcome{Err: err}
	}
	return Outcome{Consequences: consequence.List{{Kind: consequence.Deletes, Subject: name, Of: "records", Count: consequence.Unknown,
		IsFinal: true, Basis: id.String(), Text: fmt.Sprintf("The records of the deleted topic %s are removed, so that you cannot undelete it any more.", name)}}}
}

func (d Deletion) describe(name, id string, records int64, answer extensions.DeletionOutcome) consequence.Consequence {
	c := consequence.Consequence{Kind: consequence.Deletes, Subject: name, Of: "records", Count: records, Basis: id, Grows: true}
	c.Text = fmt.Sprintf("The topic %s is deleted with %s, and with the offsets of its groups. ", name, c.Amount("record", "records"))
	if content := admin.InternalContent(name); content != "" {
		c.Text += "The cluster loses " + content + ". "
	}
	switch {
	case d.Purge:
		c.Text += "This cannot be undone."
	case answer.KeptMs == 0:
		c.Text += *cmp.Or(answer.Message, new(""))
	default:
		c.UndoMs = answer.KeptMs
		c.Text += fmt.Sprintf("You can undelete it for %s, unless a disk needs the space.", human.Duration(duration(answer.KeptMs)))
	}
	c.IsFinal = c.UndoMs < extensions.MinKeptMs
	return c
}

func addUsers(ctx context.Context, cl *kgo.Client, names []string, out map[string]Outcome) {
	_, topics, _ := topic.Read(ctx, cl, names) // the deletion itself reports a topic that has just disappeared
	for i, a := range activity.Read(ctx, cl, topics) {
		name := topics[i].Topic
		o := out[name]
		for _, line := range a.BeforeDeletion() {
			o.Consequences = append(o.Consequences, consequence.Noted(name, "%s", line))
		}
		out[name] = o
	}
}

// askController returns what the controller would do with each topic.
func askController(ctx context.Context, cl *kgo.Client, names []string) (map[string]extensions.DeletionOutcome, error) {
	out := map[string]extensions.DeletionOutcome{}
	for some := range slices.Chunk(names, extensions.MaxPreviewedDeletions) {
		req := kmsg.NewPtrDeleteTopicsRequest()
		extensions.PreviewDeletionTag.Set(&req.UnknownTags, some)
		resp, err := req.RequestWith(ctx, cl)
		if err != nil {
			return nil, err
		}
		outcomes, _ := extensions.DeletionOutcomesTag.Get(&resp.UnknownTags)
		if len(outcomes) != len(some) {
			return assumeFinal(ctx, cl, names)
		}
		for i, name := range some {
			if o := &outcomes[i]; o.ErrorCode == 0 && o.KeptMs == 0 {
				o.Message = new("This cannot be undone. " + *cmp.Or(o.Message, new("")))
			}
			out[name] = outcomes[i]
		}
	}
	return out, nil
}

// assumeFinal is for a controller that cannot preview a deletion. Brokers do not report DELETE on the cluster, which
// suffices too, so a missing permission is not certain.
func assumeFinal(ctx context.Context, cl *kgo.Client, names []string) (map[string]extensions.DeletionOutcome, error) {
	topics, err := admin.DescribeTopicsWithOperations(ctx, cl, names)
	out := map[string]extensions.DeletionOutcome{}
	for _, name := range names {
		text := "Assume that this cannot be undone: Apache Kafka keeps no deleted topics."
		if !topics.May(kmsg.ACLOperationDelete, name) {
			text += " The user has no DELETE on the topic, so the deletion fails unless it has DELETE on the cluster."
		}
		out[name] = extensions.DeletionOutcome{Message: &text}
	}
	return out, err
}
