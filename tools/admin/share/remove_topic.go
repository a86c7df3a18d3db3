package share

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/consequence"
	groups "github.com/gregorbroker/gregor/tools/admin/group"
	"github.com/gregorbroker/gregor/tools/human"
)

// RemoveTopic deletes the progress of a group without members in one topic.
func RemoveTopic(ctx context.Context, cl *kgo.Client, g *Group, topic string, dryRun bool) (out groups.RemovedTopic, err error) {
	out = groups.RemovedTopic{Group: g.name, Topic: topic, Result: human.Result(dryRun, "removed")}
	switch {
	case !g.exists:
		return out, errNoGroup
	case g.hasMembers:
		return out, errHasMembers
	case dryRun:
		out.Consequences, err = g.previewRemoval(ctx, cl, topic)
		return out, err
	}
	results, err := DeleteOffsets(ctx, g.coordinator, g.name, []string{topic})
	switch err = cmp.Or(err, admin.ResultOf(results, topic)); {
	case errors.Is(err, kerr.NonEmptyGroup):
		return out, errHasMembers
	case errors.Is(err, kerr.UnknownTopicOrPartition):
		return out, noProgressError(topic)
	}
	return out, err
}

func noProgressError(topic string) error {
	return fmt.Errorf("it has no progress in topic %s; 'gregor share describe' shows its topics", human.Text(topic))
}

func (g *Group) previewRemoval(ctx context.Context, cl *kgo.Client, topic string) (consequence.List, error) {
	if err := cmp.Or(admin.CheckGroupRights(ctx, cl, g.name, kmsg.ACLOperationDelete), admin.CheckMayRead(ctx, cl, []string{topic})); err != nil {
		return nil, err
	}
	backlogs, err := g.backlogs(ctx)
	if err != nil {
		return nil, err
	}
	maps.DeleteFunc(backlogs, func(tp topicPartition, _ backlog) bool { return tp.topic != topic })
	if len(backlogs) == 0 {
		return nil, noProgressError(topic)
	}
	c := g.givesUp(backlogs)
	c.Text = fmt.Sprintf("The queue %s loses its progress in topic %s, and gives up %s there. This cannot be undone. "+
		"The topic and the queue's settings remain, so a worker that subscribes to it again can get all its records.", g.name, topic, c.Amount("unfinished job", "unfinished jobs"))
	return consequence.List{c}, nil
}
