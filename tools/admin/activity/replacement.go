package activity

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tools/admin/topic"
	"github.com/gregorbroker/gregor/tools/human"
)

// CheckReplacement rejects the replacement of a topic that consumers read. A consumer would keep its position in the other
// log, skip or repeat records, and commit that. Unless `executes` is set, recent readers are only a notice.
//
// What cannot be asked is a notice too, because a broker that is down must not prevent an undeletion.
func CheckReplacement(ctx context.Context, cl *kgo.Client, name string, executes bool, notice func(string)) error {
	const fix = "and a reader would continue at its present offset in the other log, and skip or repeat records: stop each reader first, or add --ignore-readers"
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	groups, err := Groups(limited, cl, []topic.Topic{{Topic: name}})
	isQueue := func(g Group) bool { return strings.EqualFold(g.Type, "share") } // the broker keeps its position
	if readers := Active(slices.DeleteFunc(groups[name], isQueue)); len(readers) > 0 {
		return fmt.Errorf("the topic that has the name %s is read by the members of %s, %s", name, human.Text(human.Some(readers)), fix)
	}
	if err != nil && !errors.Is(err, kerr.GroupAuthorizationFailed) { // their members are among the connected readers
		notice(fmt.Sprintf("Not all groups of %s are known: %s", name, firstLine(err)))
	}
	var latest *Activity
	check := StopCheck{Topic: name, OnlyReaders: true, Waits: executes, Notice: notice, Inspect: func(a *Activity) error {
		latest = a
		return nil
	}}
	recent, err := check.Run(ctx, cl)
	switch {
	case err != nil:
		return fmt.Errorf("look for the readers of the topic that has the name: %w", err)
	case recent != "" && executes:
		return fmt.Errorf("the topic that has the name %s is read by %s, %s", name, recent, fix)
	case recent != "":
		notice(fmt.Sprintf("%s was read in the last seconds by %s. --execute refuses while that goes on.", name, recent))
		return nil
	}
	connected, err := connectedReaders(ctx, cl, latest)
	if len(connected) > 0 {
		return fmt.Errorf("the topic that has the name %s was read by clients that are still connected (%s), %s", name, human.Some(connected), fix)
	}
	if err = cmp.Or(latest.Incomplete(), err); err != nil {
		notice(fmt.Sprintf("Not all readers of %s are known, so check that they have stopped: %s", name, firstLine(err)))
	}
	return nil
}
