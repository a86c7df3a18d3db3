package rename

import (
	"context"
	"fmt"
	"time"

	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/activity"
	"github.com/gregorbroker/gregor/tools/admin/topic"
	"github.com/gregorbroker/gregor/tools/human"
)

const (
	// quietTime is the time after which a client counts as stopped.
	quietTime = 20 * time.Second
	// stopTime is the time that a client gets for its last requests, after the check has begun.
	stopTime = 2 * time.Second
)

// checkGroups rejects a topic that the members of a group read.
func (j *job) checkGroups(ctx context.Context) error {
	groups, err := activity.Groups(ctx, j.cl, []topic.Topic{{Topic: j.Old}})
	if readers := activity.Active(groups[j.Old]); len(readers) > 0 {
		return fmt.Errorf("%s is read by the members of %s: stop them first", j.Old, human.Text(human.Some(readers)))
	}
	if err != nil {
		return fmt.Errorf("look for the topic's consumers: %w", err)
	}
	return nil
}

// checkTraffic rejects a topic that clients write or read. A client may just have stopped, so a plan only notes them.
func (j *job) checkTraffic(ctx context.Context) error {
	_, list, err := topic.Read(ctx, j.cl, []string{j.Old})
	if err != nil {
		return err
	}
	for began, isFirst := time.Now(), true; ; isFirst = false {
		waited := time.Since(began)
		a := activity.ReadClients(ctx, j.cl, list)[0]
		if err := a.Incomplete(); err != nil {
			return fmt.Errorf("look for the topic's clients: %w", err)
		}
		if a.IsAuditLog() {
			return fmt.Errorf("the nodes write their audit log to %s, and would create it again: use 'gregor topic copy'", j.Old)
		}
		var clients []string
		for _, c := range a.Recent(quietTime) {
			clients = append(clients, c.Name())
		}
		switch {
		case a.Quiet() >= quietTime:
			return nil
		case !j.Execute:
			j.note("The topic was used in the last seconds by %s. --execute refuses while that goes on.", namesOf(clients))
			return nil
		case a.Quiet() < waited-stopTime:
			return fmt.Errorf("%s is used by %s: stop these clients first", j.Old, namesOf(clients))
		case isFirst:
			j.Notice(fmt.Sprintf("Waiting %v to see whether %s has stopped.", (quietTime - a.Quiet()).Round(time.Second), namesOf(clients)))
		}
		if err := admin.Pause(ctx, time.Second); err != nil {
			return err
		}
	}
}

// namesOf has no names if the clock has jumped, or a broker has just restarted.
func namesOf(clients []string) string {
	if len(clients) == 0 {
		return "a client"
	}
	return human.Some(clients)
}
