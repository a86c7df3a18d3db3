package rename

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/conn/usage"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/group"
	"github.com/gregorbroker/gregor/tools/admin/share"
	"github.com/gregorbroker/gregor/tools/admin/top"
	"github.com/gregorbroker/gregor/tools/human"
)

// quietWait is the time after which the brokers no longer report a client that has stopped.
const quietWait = 2*usage.Period + 2*time.Second

// checkGroups rejects a topic that the members of a group read.
func (j *job) checkGroups(ctx context.Context) error {
	all, err := group.List(ctx, j.cl)
	if err != nil {
		return fmt.Errorf("look for the topic's consumers: %w", err)
	}
	var queues, readers []string
	var others []group.Listed
	for _, g := range all {
		if !strings.EqualFold(g.Type, "share") {
			others = append(others, g)
		} else if g.State != "Empty" {
			queues = append(queues, g.Group)
		}
	}
	memberships, err := group.Memberships(ctx, j.cl, others)
	for name, m := range memberships {
		if _, reads := m.Topics[j.Old]; reads && m.Members > 0 {
			readers = append(readers, human.Text(name))
		}
	}
	subscribes := func(m kmsg.ShareGroupDescribeResponseGroupMember) bool {
		return slices.Contains(m.SubscribedTopicNames, j.Old)
	}
	if len(queues) > 0 {
		for name, d := range share.AskGroups(ctx, j.cl, queues) {
			if err = cmp.Or(err, d.Err); d.Err == nil && slices.ContainsFunc(d.Members, subscribes) {
				readers = append(readers, human.Text(name))
			}
		}
	}
	if slices.Sort(readers); len(readers) > 0 {
		return fmt.Errorf("%s is read by the members of %s: stop them first", j.Old, human.Some(readers))
	}
	if err != nil {
		return fmt.Errorf("look for the topic's consumers: %w", err)
	}
	return nil
}

// checkTraffic rejects a topic whose records clients write or read. A client may just have stopped, so a plan only notes them.
func (j *job) checkTraffic(ctx context.Context) error {
	query := top.Query{By: []string{top.ClientID, top.Address}, Only: map[string]string{top.Topic: j.Old}}
	for began, isFirst := time.Now(), true; ; isFirst = false {
		rows, err := top.Read(ctx, j.cl, query)
		if err != nil {
			return fmt.Errorf("look for the topic's clients: %w", err)
		}
		var clients []string
		for _, r := range rows {
			clients = append(clients, human.Text(r.ClientID+" at "+r.Address))
		}
		switch {
		case len(clients) == 0:
			return nil
		case !j.Execute:
			j.note("The topic was used in the last seconds by %s. --execute refuses while that goes on.", human.Some(clients))
			return nil
		case time.Since(began) > quietWait:
			return fmt.Errorf("%s is used by %s: stop these clients first", j.Old, human.Some(clients))
		case isFirst:
			j.Notice(fmt.Sprintf("Waiting up to %v to see whether %s has stopped.", quietWait, human.Some(clients)))
		}
		if err := admin.Pause(ctx, time.Second); err != nil {
			return err
		}
	}
}
