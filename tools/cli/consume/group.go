package consume

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
)

// commitInterval is the time between two commits during a long read.
const commitInterval = 5 * time.Second

// groupOffsets are the offsets of a group for a reader that is not a member. The reader thus gets all partitions,
// and knows where it ends. The methods do nothing for nil.
type groupOffsets struct {
	name          string
	out           *Output // of the printed records
	timeout       time.Duration
	committedOnly bool                 // the log may go on after its listed end, in an open transaction
	dryRun        bool                 // nothing is committed
	found         kadm.OffsetResponses // at the start, with the reader's own commits
	printed       kadm.Offsets         // not committed yet
	hasCommitted  bool
	committedAt   time.Time
}

// loadGroup reads the committed offsets. It refuses a group with members, whose coordinator would refuse the commit.
func (f *flags) loadGroup(ctx context.Context, cl *kgo.Client, out *Output) (*groupOffsets, error) {
	name := f.group
	if _, err := admin.Coordinator(ctx, cl, name); err != nil {
		return nil, err
	}
	g, adm := &groupOffsets{name: name, out: out, timeout: f.timeout, committedOnly: f.committed, committedAt: time.Now()}, kadm.NewClient(cl)
	members, err := countMembers(ctx, adm, name)
	if members > 0 {
		return nil, fmt.Errorf("group %s has %s: stop them, or join them with --follow", name, human.Count(members, "member", "members"))
	}
	if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return nil, fmt.Errorf("group %s: %w", name, err)
	}
	if err := g.fetch(ctx, adm); err != nil {
		return nil, err
	}
	if len(g.found) == 0 {
		command.Notice("group %s has no offsets yet, so it begins at --from", name)
	}
	return g, nil
}

// fetch reads the committed offsets. A group that does not exist has none.
func (g *groupOffsets) fetch(ctx context.Context, adm *kadm.Client) (err error) {
	if g.found, err = adm.FetchOffsets(ctx, g.name); err == nil {
		err = g.found.Error()
	}
	if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return fmt.Errorf("group %s: %w", g.name, err)
	}
	return nil
}

// countMembers returns 0 for a group that does not exist.
func countMembers(ctx context.Context, adm *kadm.Client, name string) (int, error) {
	if modern, err := adm.DescribeConsumerGroups(ctx, name); err == nil && modern[name].Err == nil {
		return len(modern[name].Members), nil
	}
	classic, err := adm.DescribeGroups(ctx, name)
	if err == nil && !errors.Is(classic[name].Err, kerr.GroupIDNotFound) {
		err = classic[name].Err
	}
	return len(classic[name].Members), err
}

// committed returns the committed offset of a partition, or -1.
func (g *groupOffsets) committed(p partition) int64 {
	if g != nil {
		if found, ok := g.found.Lookup(p.topic, p.id); ok {
			return found.At
		}
	}
	return -1
}

// epoch returns the leader epoch of a committed offset, or -1.
func (g *groupOffsets) epoch(p partition) int32 {
	if g != nil {
		if found, ok := g.found.Lookup(p.topic, p.id); ok {
			return found.LeaderEpoch
		}
	}
	return -1
}

// start returns the committed offset of a partition if the log has it, or the nearest offset that a truncation or deletion has left.
func (g *groupOffsets) start(p partition, log logOffsets) (offset int64, ok bool) {
	offset = g.committed(p)
	if offset >= log.start && log.isTruncatedBefore(offset) {
		command.Notice("%v: the log was truncated from offset %d to %d, so the group continues there", p, offset, log.epochEnd)
		offset = log.epochEnd
	}
	switch {
	case offset < 0:
		return 0, false
	case offset < log.start:
		command.Notice("%v: the records from the committed offset %d on are deleted, so the group continues at %d", p, offset, log.start)
		return log.start, true
	case offset > log.end && !g.committedOnly:
		command.Notice("%v: the committed offset %d is not in the log, so the group continues at --from", p, offset)
		return 0, false
	}
	return offset, true
}

// mark records that everything before an offset is printed, in the log that the leader of an epoch has.
func (g *groupOffsets) mark(p partition, offset int64, epoch int32) {
	if g == nil {
		return
	}
	if g.printed == nil {
		g.printed = kadm.Offsets{}
	}
	g.printed.AddOffset(p.topic, p.id, offset, epoch)
}

func (g *groupOffsets) commitIfDue(ctx context.Context, cl *kgo.Client) error {
	if g == nil || time.Since(g.committedAt) < commitInterval {
		return nil
	}
	return g.commit(ctx, cl)
}

// commit commits the marks, also after a signal.
func (g *groupOffsets) commit(ctx context.Context, cl *kgo.Client) error {
	if g == nil || g.printed == nil || g.dryRun {
		return nil
	}
	printed := g.printed
	g.printed, g.committedAt = nil, time.Now()
	if err := g.out.sync(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), g.timeout)
	defer cancel()
	adm := kadm.NewClient(cl)
	now := groupOffsets{name: g.name}
	if err := now.fetch(ctx, adm); err != nil {
		return notCommitted(g.name, err)
	}
	if err := g.checkUnchanged(&now, printed); err != nil {
		return err
	}
	if err := adm.CommitAllOffsets(ctx, g.name, printed); err != nil {
		return notCommitted(g.name, err)
	}
	g.hasCommitted = true
	printed.Each(func(o kadm.Offset) { g.found.Add(kadm.OffsetResponse{Offset: o}) })
	return nil
}

// checkUnchanged keeps the reader from undoing a reset, or the progress of another reader. The coordinator accepts each
// commit for a group without members. An offset of an earlier run may have expired since.
func (g *groupOffsets) checkUnchanged(now *groupOffsets, printed kadm.Offsets) error {
	if g.hasCommitted && len(now.found) == 0 { // a commit would bring back only some partitions
		return fmt.Errorf("group %s: its offsets were deleted during the read, so the last printed records were not committed: the next run begins at --from", g.name)
	}
	for _, o := range printed.Sorted() {
		p := partition{o.Topic, o.Partition}
		mayBeLogStart := g.epoch(p) < 0 && now.epoch(p) < 0 // a coordinator gives the moving start of a new partition no epoch
		if offset := now.committed(p); offset >= 0 && offset != g.committed(p) && !mayBeLogStart {
			return fmt.Errorf("group %s: another program has committed offset %d for %v, so the last printed records were not committed, "+
				"and may be printed twice: let only one run, reset or mirror change the group at a time, or share it with --follow", g.name, offset, p)
		}
	}
	return nil
}

func notCommitted(group string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("group %s: the offsets of printed records were not committed, so the group will read them again: %w", group, err)
}
