package rename

import (
	"context"
	"fmt"

	"github.com/gregorbroker/gregor/tools/admin/acl"
	"github.com/gregorbroker/gregor/tools/admin/activity"
	"github.com/gregorbroker/gregor/tools/admin/topic"
	"github.com/gregorbroker/gregor/tools/human"
)

// checkReaders rejects a name that more clients may read than the old one.
func (j *job) checkReaders(ctx context.Context) error {
	note, err := acl.CheckNewReaders(ctx, acl.Topic{Client: j.cl, Name: j.Old}, acl.Topic{Client: j.cl, Name: j.New}, j.ConfirmedAccess)
	if note != "" {
		j.result.Notes = append(j.result.Notes, note)
	}
	return err
}

// checkGroups rejects a topic that the members of a group read.
func (j *job) checkGroups(ctx context.Context) error {
	groups, err := activity.Groups(ctx, j.cl, []topic.Topic{{Topic: j.Old}})
	if readers := activity.Active(groups[j.Old]); len(readers) > 0 {
		return fmt.Errorf("%s is read by the members of %s: stop them first", j.Old, human.Text(human.Some(readers)))
	}
	if err != nil {
		return fmt.Errorf("look for the topic's consumers: %w", err)
	}
	return activity.CheckFormerReaders(ctx, j.cl, j.New, j.result.ID, j.Notice)
}

// checkTraffic rejects a topic that clients write or read. A client may just have stopped, so a plan only notes them.
func (j *job) checkTraffic(ctx context.Context) error {
	check := activity.StopCheck{Topic: j.Old, Waits: j.Execute, Notice: j.Notice, Inspect: func(a *activity.Activity) error {
		if err := a.Incomplete(); err != nil {
			return fmt.Errorf("look for the topic's clients: %w", err)
		}
		if a.IsAuditLog() {
			return fmt.Errorf("the nodes write their audit log to %s, and would create it again: use 'gregor topic copy'", j.Old)
		}
		return nil
	}}
	clients, err := check.Run(ctx, j.cl)
	switch {
	case clients == "":
	case j.Execute:
		return fmt.Errorf("%s is used by %s: stop these clients first", j.Old, clients)
	default:
		j.note("The topic was used in the last seconds by %s. --execute refuses while that goes on.", clients)
	}
	return err
}
