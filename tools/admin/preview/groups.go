package preview

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/consequence"
	"github.com/gregorbroker/gregor/tools/admin/group"
)

// GroupDeletion is the dry run of group.DeleteUnlessShared, with the consequences.
func GroupDeletion(ctx context.Context, cl *kgo.Client, names []string, withTopics bool) ([]group.Deleted, error) {
	planned, err := group.DeleteUnlessShared(ctx, cl, names, withTopics, true)
	if len(planned) == 0 {
		return nil, err
	}
	var out []group.Deleted
	errs := []error{err}
	for _, d := range planned {
		toEnd, err := group.PlanReset(ctx, cl, d.Group, group.Target{})
		if err = cmp.Or(err, admin.CheckGroupRights(ctx, cl, d.Group, kmsg.ACLOperationDelete)); err != nil {
			errs = append(errs, fmt.Errorf("group %s: %w", d.Group, err))
			continue
		}
		deletions, err := InternalTopics(ctx, cl, d.InternalTopics)
		d.Consequences = append(describeGroup(toEnd), deletions...)
		out = append(out, d)
		errs = append(errs, err)
	}
	return out, errors.Join(errs...)
}

// describeGroup takes the plan of a reset to the end.
func describeGroup(toEnd *group.Reset) consequence.List {
	offsets, unread := toEnd.AsDeletion()
	offsets.Text = fmt.Sprintf("The group %s is deleted with all its committed offsets. This cannot be undone. It has %s in the topics that you may describe.",
		toEnd.Group, offsets.Amount("offset", "offsets"))
	if unread.Count == 0 {
		return consequence.List{offsets}
	}
	unread.Text = fmt.Sprintf("A consumer that uses the name again begins at its auto.offset.reset. With latest, it skips %s there that the group has not read.",
		unread.Amount("record", "records"))
	return consequence.List{offsets, unread}
}

// InternalTopics returns the consequences of deleting the internal topics of a streams group. Some need not exist.
func InternalTopics(ctx context.Context, cl *kgo.Client, names []string) (list consequence.List, err error) {
	if len(names) == 0 {
		return nil, nil
	}
	outcomes, err := Deletion{IsShown: true}.Run(ctx, cl, names...)
	for _, name := range names {
		list = append(list, outcomes[name].Consequences...)
		if refusal := outcomes[name].Err; refusal != nil && !errors.Is(refusal, kerr.UnknownTopicOrPartition) {
			err = errors.Join(err, fmt.Errorf("topic %s cannot be deleted: %v", name, refusal))
		}
	}
	return list, err
}
