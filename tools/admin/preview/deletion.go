package preview

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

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
	// NamesUsers adds the clients and groups of each topic. That reads the offsets of all groups.
	NamesUsers bool
}

// Run returns an entry for each name.
func (d Deletion) Run(ctx context.Context, cl *kgo.Client, names ...string) (map[string]Outcome, error) {
	found, err := admin.FindTopics(ctx, cl, names...)
	if err != nil {
		return nil, err
	}
	fates, err := askController(ctx, cl, names)
	if err != nil {
		return nil, err
	}
	out := map[string]Outcome{}
	var existing []string
	for _, name := range names {
		fate := fates[name]
		if d.Purge {
			id, isDeleted, err := topic.FindPurged(ctx, cl, name, d.ID)
			if err != nil || isDeleted {
				out[name] = purgeOfDeleted(name, id, fate, err)
				continue
			}
		}
		if err := cmp.Or(kerr.ErrorForCode(found[name].ErrorCode), admin.NewError(fate.ErrorCode, fate.Message)); err != nil {
			out[name] = Outcome{Err: err}
			continue
		}
		existing = append(existing, name)
	}
	logs := readLogs(ctx, cl, existing)
	for _, name := range existing {
		id := ids.UUID(found[name].TopicID).String()
		out[name] = Outcome{Consequences: consequence.List{d.ofTopic(name, id, logs.all(name), fates[name])}}
	}
	if d.NamesUsers && len(existing) > 0 {
		addUsers(ctx, cl, existing, out)
	}
	return out, nil
}

func purgeOfDeleted(name string, id ids.TopicID, fate extensions.DeletionOutcome, err error) Outcome {
	if fate.ErrorCode == kerr.TopicAuthorizationFailed.Code || fate.ErrorCode == kerr.TopicDeletionDisabled.Code {
		err = kerr.ErrorForCode(fate.ErrorCode)
	}
	if err != nil {
		return Outcome{Err: err}
	}
	return Outcome{Consequences: consequence.List{{Kind: consequence.Deletes, Subject: name, Of: "records", Count: consequence.Unknown,
		IsFinal: true, Basis: id.String(), Text: fmt.Sprintf("The deleted topic %s can no longer be undeleted.", name)}}}
}

func (d Deletion) ofTopic(name, id string, records int64, fate extensions.DeletionOutcome) consequence.Consequence {
	c := consequence.Consequence{Kind: consequence.Deletes, Subject: name, Of: "records", Count: records, Basis: id, Grows: true}
	c.Text = fmt.Sprintf("The topic %s is deleted with %s, and with the offsets of its groups. ", name, c.Amount("record", "records"))
	if content := admin.InternalContent(name); content != "" {
		c.Text += "The cluster loses " + content + ". "
	}
	switch {
	case d.Purge:
		c.Text += "This cannot be undone."
	case fate.KeptMs == 0:
		c.Text += "This cannot be undone. " + *cmp.Or(fate.Message, new(""))
	default:
		c.UndoMs = fate.KeptMs
		kept := time.Duration(min(fate.KeptMs, maxDurationMs)) * time.Millisecond
		c.Text += fmt.Sprintf("You can undelete it for %s, unless a disk needs the space.", human.Duration(kept))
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
			out[name] = outcomes[i]
		}
	}
	return out, nil
}

// assumeFinal is for a controller that cannot preview a deletion, such as Apache Kafka. It checks only the permission.
func assumeFinal(ctx context.Context, cl *kgo.Client, names []string) (map[string]extensions.DeletionOutcome, error) {
	topics, err := admin.DescribeTopicsWithOperations(ctx, cl, names)
	if err != nil {
		return nil, err
	}
	out := map[string]extensions.DeletionOutcome{}
	for _, name := range names {
		if !topics.May(kmsg.ACLOperationDelete, name) && !mayDeleteAll(ctx, cl) {
			out[name] = extensions.DeletionOutcome{ErrorCode: kerr.TopicAuthorizationFailed.Code}
			continue
		}
		out[name] = extensions.DeletionOutcome{Message: new("The controller does not promise to keep the topic, and Apache Kafka never does.")}
	}
	return out, nil
}

// mayDeleteAll reports whether the user may have DELETE on the cluster. Brokers do not list that operation, so
// ALTER stands for it.
func mayDeleteAll(ctx context.Context, cl *kgo.Client) bool {
	allowed, err := admin.ClusterOperations(ctx, cl)
	return err != nil || extensions.Operations(allowed).Has(kmsg.ACLOperationAlter)
}
