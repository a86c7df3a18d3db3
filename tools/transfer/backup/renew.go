package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/tiered"
	"github.com/gregorbroker/gregor/tools/transfer"
	"github.com/gregorbroker/gregor/tools/transfer/archive"
)

const (
	// maxErasureDelay limits the time for which new runs need a value that compaction has erased in a large topic.
	maxErasureDelay = 7 * 24 * time.Hour
	// maxDeadFactor limits the records in a topic's packs, as a multiple of those that it still has. Retention alone reaches 2,
	// because a whole copy saves one partition after the other.
	maxDeadFactor = 3
	sizesTimeout  = 10 * time.Second
)

var (
	errCompacted = errors.New("compaction has removed records that the backup still has")
	errMostlyOld = errors.New("most of its saved records have been deleted")
)

// renew drops the packs that some topics no longer need. It copies a topic whole again if its packs are damaged, or have too
// much that the cluster has removed. Earlier runs keep the former packs.
func (j *job) renew(ctx context.Context, topics []*topicCopy) error {
	topics = slices.DeleteFunc(slices.Clone(topics), func(t *topicCopy) bool { return t.result.Result == deleted })
	sizes, causes := j.readSizes(ctx, topics), make([]error, len(topics))
	tiered.InParallel(len(topics), func(i int) {
		size, isKnown := sizes[topics[i]]
		damage := j.trim(ctx, topics[i])
		causes[i] = cmp.Or(damage, j.check(ctx, topics[i]), j.whyRenew(topics[i], size, isKnown))
	})
	var renewed []*topicCopy
	for i, t := range topics {
		if causes[i] != nil && ctx.Err() == nil {
			j.notice("%s is copied whole again: %v.", t.Name, causes[i])
			j.restartTopic(ctx, t)
			renewed = append(renewed, t)
		}
	}
	if err := j.copyPortions(ctx, renewed); err != nil {
		return err
	}
	for _, t := range renewed {
		// Damage remains only if a partition could not be copied again, which the run has recorded.
		_ = j.trim(ctx, t)
	}
	return ctx.Err()
}

// snapshot returns a topic with logs that no other goroutine changes.
func (j *job) snapshot(t *topicCopy) *archive.Topic {
	j.mu.Lock()
	defer j.mu.Unlock()
	copied := *t.Topic
	copied.Logs = t.Clone()
	return &copied
}

// asCause returns an error if it is damage. Any other one ends the run.
func (j *job) asCause(err error) error {
	if archive.IsDamage(err) {
		return fmt.Errorf("earlier runs are damaged: %w", err)
	}
	if err != nil {
		j.abort(fmt.Errorf("%s: %w", j.store, err))
	}
	return nil
}

func (j *job) trim(ctx context.Context, t *topicCopy) error {
	for {
		before := j.snapshot(t)
		kept, err := j.store.Trim(ctx, before)
		if j.replacePacks(t.Topic, before.Packs, kept) || err != nil {
			return j.asCause(err)
		}
	}
}

func (j *job) check(ctx context.Context, t *topicCopy) error {
	if t.isChecked || !t.CopiedWhole.Before(j.run.Time) {
		return nil
	}
	t.isChecked = true
	if j.Deep {
		return j.asCause(j.store.Check(ctx, j.snapshot(t), true))
	}
	return j.asCause(j.store.CheckSome(ctx, j.snapshot(t), archive.RunNumber(j.run.Name)))
}

// whyRenew decides with the size of a topic's logs on their leaders, if that is known.
func (j *job) whyRenew(t *topicCopy, size int64, isKnown bool) error {
	saved := j.snapshot(t)
	switch {
	case t.mustRenew != nil:
		return t.mustRenew
	case saved.Incomplete() != nil || !saved.CopiedWhole.Before(j.run.Time):
		return nil
	case saved.Summary().Records/maxDeadFactor > saved.Span():
		return errMostlyOld
	case !saved.IsCompacted():
		return nil
	}
	age, hasShrunk := j.run.Time.Sub(saved.CopiedWhole), isKnown && size < saved.ReadBytes
	lagMs, err := strconv.ParseInt(saved.Setting(prop.MaxCompactionLagMs.Name()), 10, 64)
	isCheap := size <= archive.PackBytes || size+size/2 <= saved.ReadBytes
	isPromised := err == nil && age.Milliseconds() >= lagMs
	// Records that arrive during the run hide a small loss of size.
	isOverdue := age >= maxErasureDelay && (hasShrunk || saved.Continued)
	if hasShrunk && (isCheap || isPromised) || isOverdue {
		return errCompacted
	}
	return nil
}

// readSizes returns the sizes of compacted topics, as far as their leaders answer.
func (j *job) readSizes(ctx context.Context, topics []*topicCopy) map[*topicCopy]int64 {
	ctx, cancel := context.WithTimeout(ctx, sizesTimeout)
	defer cancel()
	byLeader, byName := map[int32][]ids.TopicPartition{}, map[string]*topicCopy{}
	for _, t := range topics {
		for i := 0; i < len(t.cursors) && t.IsCompacted(); i++ {
			leader, _, err := t.leaders.Find(ctx, int32(i))
			if err != nil {
				break
			}
			byLeader[leader], byName[t.Name] = append(byLeader[leader], ids.TopicPartition{Topic: t.Name, Partition: int32(i)}), t
		}
	}
	sizes, counts := map[*topicCopy]int64{}, map[*topicCopy]int{}
	for leader, partitions := range byLeader {
		resp, err := admin.DescribeLogDirs(ctx, j.cl.Broker(int(leader)), partitions)
		if err != nil {
			continue
		}
		for _, dir := range resp.Dirs {
			for _, t := range dir.Topics {
				for _, p := range t.Partitions {
					if !p.IsFuture {
						sizes[byName[t.Topic]] += p.Size
						counts[byName[t.Topic]]++
					}
				}
			}
		}
	}
	for t, count := range counts {
		if t == nil || count != len(t.cursors) {
			delete(sizes, t)
		}
	}
	return sizes
}

// restartTopic drops the saved records of all partitions that have a leader.
func (j *job) restartTopic(ctx context.Context, t *topicCopy) {
	starts, restarts := transfer.List(ctx, j.cl, t.cursors, &j.waits, logread.Start), map[int32]int64{}
	for c, end := range transfer.List(ctx, j.cl, t.cursors, &j.waits, logread.End) {
		c.End, restarts[c.Partition] = end, starts[c]
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	t.Restart(restarts, j.roundTime)
	for partition, start := range restarts {
		t.Partitions[partition].Gap = max(start-t.starts[partition], 0)
	}
	t.mustRenew = nil
	if len(restarts) == len(t.cursors) {
		t.CopiedWhole, t.ReadBytes, t.Continued = j.run.Time, 0, false
	}
}
