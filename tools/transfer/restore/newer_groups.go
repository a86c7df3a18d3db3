package restore

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/tools/admin/config"
	"github.com/gregorbroker/gregor/tools/admin/group"
	"github.com/gregorbroker/gregor/tools/transfer"
	"github.com/gregorbroker/gregor/tools/transfer/archive"
	"github.com/gregorbroker/gregor/tools/transfer/mirror"
)

// groupsWait outlasts the failover of a coordinator.
const groupsWait = 15 * time.Second

// newerGroups keeps the groups and queues that are newer than the run. The deletion of a replaced topic deletes their
// offsets, so they would begin at the log end, and skip records. They get the log start instead, as with Options.Until.
type newerGroups struct {
	*restorer
	starts map[*Copied]map[string][]archive.Offset // by topic and group
}

// presentOffset is an offset that a group has in the cluster.
type presentOffset struct {
	archive.Offset
	hasMembers    bool
	wouldSkipJobs bool // it is a queue whose running workers would not begin at the log start
}

// plan adds the offsets that groups have in the replaced topics, and that the backup lacks.
func (r *newerGroups) plan(ctx context.Context) {
	replaced := slices.DeleteFunc(slices.Clone(r.topics), func(t *Copied) bool { return t.toDelete == nil || t.Result != Possible })
	if len(replaced) == 0 || r.NoGroups || r.As != "" {
		return
	}
	var byTopic map[string][]presentOffset
	err := logread.Retry(ctx, groupsWait, func() (err error) {
		byTopic, err = r.readAllOffsets(ctx)
		return err
	})
	if err != nil { // a restore is often needed while a part of the cluster is down
		r.note("A group that is newer than the run may begin by its reset policy, because not all can be read: %v", err)
	}
	for _, t := range replaced {
		t.fail(r.add(t, byTopic[t.Topic]))
	}
}

// readAllOffsets also returns the offsets that it has read despite an error.
func (r *newerGroups) readAllOffsets(ctx context.Context) (byTopic map[string][]presentOffset, failure error) {
	list, failure := group.List(ctx, r.cl)
	byTopic = map[string][]presentOffset{}
	for _, areQueues := range []bool{false, true} {
		var names []string
		isActive := map[string]bool{}
		for _, g := range list {
			if g.IsShare() == areQueues && g.Group != mirror.ReportGroup {
				names = append(names, g.Group)
				isActive[g.Group] = hasMembers(g)
			}
		}
		transfer.ReadGroups(ctx, r.cl, names, areQueues, func(name string, offsets []transfer.PartitionOffset, err error) {
			if !errors.Is(err, kerr.GroupIDNotFound) {
				failure = cmp.Or(failure, err)
			}
			wouldSkipJobs := areQueues && isActive[name] && !r.beginsAtLogStart(ctx, name)
			for _, o := range offsets {
				if o.Offset.Offset >= 0 || o.Err != nil { // a queue's start is unknown while the partition has no leader
					byTopic[o.Topic] = append(byTopic[o.Topic], presentOffset{o.Offset, isActive[name], wouldSkipJobs})
				}
			}
		})
	}
	return byTopic, failure
}

// beginsAtLogStart is false if the queue's settings cannot be read.
func (r *newerGroups) beginsAtLogStart(ctx context.Context, queue string) bool {
	key := prop.ShareAutoOffsetReset.Name()
	found, _ := config.Ask(ctx, r.cl, kmsg.ConfigResourceTypeGroupConfig, []string{queue}, key)
	return len(found) == 1 && config.Values(&found[0])[key] == "earliest"
}

func (r *newerGroups) add(t *Copied, present []presentOffset) error {
	saved := t.offsetsByGroup()
	r.starts[t] = map[string][]archive.Offset{}
	for _, o := range present {
		isSaved := slices.ContainsFunc(saved[o.Group], func(s archive.Offset) bool { return s.Partition == o.Partition })
		switch {
		case isSaved, int(o.Partition) >= len(t.source.Partitions):
		case o.wouldSkipJobs && !t.toDelete.isUnused:
			return r.groupError(o.Group, errHasMembers)
		case o.hasMembers:
			r.note("The group %s has members, so it gets no offsets in %s. Its reset policy applies.", o.Group, t.Topic)
		default:
			r.note("The run is missing offsets of %s in %s. The group begins at the log start there, so that it skips nothing.", o.Group, t.Topic)
			start := archive.Offset{Group: o.Group, Queue: o.Queue, Partition: o.Partition, Offset: t.Partitions[o.Partition].Start}
			r.starts[t][o.Group] = append(r.starts[t][o.Group], start)
			t.Groups = append(t.Groups, o.Group)
		}
	}
	slices.Sort(t.Groups)
	t.Groups = slices.Compact(t.Groups)
	return nil
}

// commitEarly runs before the records are copied, because a repeated command would no longer find these groups.
// The commit is not repeated afterwards, so their members may start during the copy.
func (r *newerGroups) commitEarly(ctx context.Context, t *Copied) error {
	for _, name := range slices.Sorted(maps.Keys(r.starts[t])) {
		commit := func(group string, list []archive.Offset) error { return r.commit(ctx, t, group, list) }
		err := r.runGroupStep(ctx, name, r.starts[t][name], commit)
		// The topic is already deleted, so a group that the user has not asked for must not stop its restore.
		switch {
		case errors.Is(err, kerr.GroupAuthorizationFailed), errors.Is(err, kerr.TopicAuthorizationFailed):
			r.leaveOut(t, name, "this user may not change its offsets")
		case errors.Is(err, errHasMembers):
			r.leaveOut(t, name, "it has members now")
		case err != nil:
			return err
		}
	}
	return nil
}

// leaveOut reports a group that has not got the log start. It still gets the offsets that the run has saved.
func (r *newerGroups) leaveOut(t *Copied, name, reason string) {
	r.note("The group %s cannot be moved to the log start of %s, because %s. Its reset policy applies instead.",
		name, t.Topic, reason)
	if t.offsetsByGroup()[name] == nil {
		t.Groups = slices.DeleteFunc(t.Groups, func(other string) bool { return other == name })
	}
}
