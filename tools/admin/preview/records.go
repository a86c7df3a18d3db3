package preview

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/config"
	"github.com/gregorbroker/gregor/tools/admin/consequence"
	"github.com/gregorbroker/gregor/tools/admin/logdir"
	"github.com/gregorbroker/gregor/tools/admin/share"
	"github.com/gregorbroker/gregor/tools/admin/tiered"
	"github.com/gregorbroker/gregor/tools/human"
)

// These limits let a broker that hangs make a count unknown, instead of preventing the change.
const (
	offsetsTimeout = 5 * time.Second
	searchTimeout  = 10 * time.Second // a search by time may read a slow disk or an object store
)

func duration(ms int64) time.Duration {
	return time.Duration(min(ms, math.MaxInt64/int64(time.Millisecond))) * time.Millisecond
}

// logs counts the records of topics. Like lags, its numbers count offsets, so transaction markers count too.
type logs struct {
	ctx    context.Context
	cl     *kgo.Client
	topics admin.Topics
	starts map[ids.TopicPartition]admin.Offset
	ends   map[ids.TopicPartition]admin.Offset
}

func readLogs(ctx context.Context, cl *kgo.Client, names []string) *logs {
	l := &logs{ctx: ctx, cl: cl}
	if len(names) > 0 {
		l.topics, _ = admin.DescribeTopics(ctx, cl, names) // the counts are then unknown
		var asking sync.WaitGroup
		asking.Go(func() { l.starts = l.list(names, admin.LogStart, offsetsTimeout) })
		l.ends = l.list(names, admin.LogEnd, offsetsTimeout)
		asking.Wait()
	}
	return l
}

func (l *logs) list(names []string, timestamp int64, timeout time.Duration) map[ids.TopicPartition]admin.Offset {
	var partitions []ids.TopicPartition
	for _, name := range names {
		partitions = append(partitions, l.topics.Partitions(name)...)
	}
	ctx, cancel := context.WithTimeout(l.ctx, timeout)
	defer cancel()
	return l.topics.ListOffsets(ctx, l.cl, partitions, timestamp)
}

// countBefore counts the records of a topic before some offsets. The offset -1 stands for the end.
func (l *logs) countBefore(name string, offsets map[ids.TopicPartition]admin.Offset) (sum int64) {
	partitions := l.topics.Partitions(name)
	if len(partitions) == 0 {
		return consequence.Unknown
	}
	for _, tp := range partitions {
		start, end, at := l.starts[tp], l.ends[tp], offsets[tp]
		if start.Err != nil || end.Err != nil || at.Err != nil {
			return consequence.Unknown
		}
		if at.Offset < 0 {
			at = end
		}
		sum += max(min(at.Offset, end.Offset)-start.Offset, 0)
	}
	return sum
}

func (l *logs) countAll(name string) int64 { return l.countBefore(name, l.ends) }

// excessBytes returns the size by which the partitions of a topic exceed a limit.
func (l *logs) excessBytes(name string, limit int64, dirs []logdir.Dir) (sum int64) {
	largest := map[int32]int64{}
	for _, dir := range dirs {
		for _, r := range dir.Replicas {
			if r.Topic == name {
				largest[r.Partition] = max(largest[r.Partition], r.Bytes)
			}
		}
	}
	for _, tp := range l.topics.Partitions(name) {
		size, isKnown := largest[tp.Partition]
		if !isKnown {
			return consequence.Unknown
		}
		sum += max(size-limit, 0)
	}
	return sum
}

// extents has what the tightenings of several topics need, from as few requests as possible.
type extents struct {
	*logs
	firstNewer  map[int64]map[ids.TopicPartition]admin.Offset // by the age in ms
	localStarts map[ids.TopicPartition]admin.Offset
	dirs        []logdir.Dir
	readers     topicReaders   // of the topics whose holds end
	jobs        []share.Reader // of the edited queues
	jobsErr     error
}

func readExtents(ctx context.Context, cl *kgo.Client, compared []config.Comparison) *extents {
	var all, sized, leavingTiers, queues []string
	endsHolds := false
	byLimit := map[int64][]string{}
	for _, c := range compared {
		found := tightenings(c)
		if c.Kind == kmsg.ConfigResourceTypeGroupConfig && len(found) > 0 {
			queues = append(queues, c.Name)
		}
		if c.Kind != kmsg.ConfigResourceTypeTopic || len(found) == 0 {
			continue
		}
		all = append(all, c.Name)
		for _, t := range found {
			endsHolds = endsHolds || t.endsHolds
			switch {
			case (t.mechanism == byAge || t.mechanism == byCompaction && t.limit > 0) && t.limit != unknownLimit:
				byLimit[t.limit] = append(byLimit[t.limit], c.Name)
			case t.mechanism == bySize:
				sized = append(sized, c.Name)
			case t.mechanism == byLeavingTiers:
				leavingTiers = append(leavingTiers, c.Name)
			}
		}
	}
	x := &extents{logs: readLogs(ctx, cl, all), firstNewer: map[int64]map[ids.TopicPartition]admin.Offset{}}
	for ms, names := range byLimit {
		x.firstNewer[ms] = x.list(names, max(time.Now().UnixMilli()-ms, 0), searchTimeout)
	}
	x.localStarts = x.list(leavingTiers, admin.LocalStart, offsetsTimeout)
	if endsHolds && slices.ContainsFunc(all, func(name string) bool { return x.countAll(name) != 0 }) {
		x.readers = readReaders(ctx, cl, x.topics)
	}
	x.jobs, x.jobsErr = share.Readers(ctx, cl, queues)
	if len(sized) > 0 {
		limited, cancel := context.WithTimeout(ctx, offsetsTimeout)
		defer cancel()
		x.dirs, _ = logdir.DescribeSizes(limited, cl, sized) // the sizes are then unknown
	}
	return x
}

// deletions returns a list for each comparison.
func deletions(ctx context.Context, cl *kgo.Client, compared []config.Comparison) []consequence.List {
	x := readExtents(ctx, cl, compared)
	out := make([]consequence.List, len(compared))
	for i, c := range compared {
		for _, t := range tightenings(c) {
			if c.Kind == kmsg.ConfigResourceTypeGroupConfig {
				out[i] = append(out[i], describeGivenUp(c, t, x.countJobs(c.Name)))
				continue
			}
			d := consequence.Consequence{Kind: consequence.Deletes, Subject: subjectOf(c.Resource), Key: t.key,
				Of: "records", Count: consequence.Unknown, IsUpperBound: true, IsFinal: true, Grows: true}
			if c.Kind == kmsg.ConfigResourceTypeTopic {
				x.count(&d, c, t)
			}
			d.Text = describe(d, c, t)
			out[i] = append(out[i], d)
		}
		out[i] = append(out[i], resumption(ctx, cl, c)...)
		out[i] = append(out[i], shorterOffsetLife(c)...)
	}
	return out
}

func (x *extents) countJobs(queue string) int64 {
	if x.jobsErr != nil {
		return consequence.Unknown
	}
	return sumJobs(x.jobs, func(r share.Reader) bool { return r.Group == queue })
}

// count sets the extent of a deletion in a topic. A stricter limit for a topic without records needs no confirmation.
func (x *extents) count(d *consequence.Consequence, c config.Comparison, t tightening) {
	stored := x.countAll(c.Name)
	d.IsFinal = stored != 0 || t.mechanism == byUncleanElection
	if t.mechanism == bySize {
		d.Of = "bytes"
	}
	switch {
	case stored == 0:
		d.Count = 0
	case t.limit == unknownLimit && t.mechanism != byCompaction:
	case t.mechanism == byAge:
		d.Count = x.countBefore(c.Name, x.firstNewer[t.limit])
		hasLetters := strings.EqualFold(c.Before.Values[lettersKey], "true")
		d.IsFinal = d.Count != 0 || !t.endsHolds || hasLetters || x.readers.mayHoldJobs(c.Name)
	case t.mechanism == bySize && !tiered.IsTiered(c.Before.Values):
		d.Count = x.excessBytes(c.Name, t.limit, x.dirs)
	case t.mechanism == byLeavingTiers:
		d.Count = x.countBefore(c.Name, x.localStarts)
		d.IsFinal = d.Count != 0
	case t.mechanism == byCompaction && t.limit > 0:
		d.Count = x.countBefore(c.Name, x.firstNewer[t.limit])
	case t.mechanism == byCompaction:
		d.Count = stored
	}
}

// describeHolds says which of the old records a retention by time spares, or no longer does.
func describeHolds(c config.Comparison, t tightening) string {
	switch t.key {
	case holdKey:
		return " That now includes unfinished jobs and dead letters."
	case ignoredKey:
		return " That now includes the unfinished jobs of the named queues."
	case lettersKey:
		return " That now includes its dead letters."
	case arrivalKey:
		return " That now includes new records with old timestamps."
	}
	if c.After.Values[holdKey] == "-1" {
		return " They keep the unfinished jobs that queues hold, and dead letters."
	}
	return ""
}

func describe(d consequence.Consequence, c config.Comparison, t tightening) string {
	where := d.Subject
	if c.Kind == kmsg.ConfigResourceTypeBroker {
		where = "each topic without its own value"
	}
	age, size := "the brokers' default", "the brokers' default"
	if t.limit != unknownLimit {
		age = human.Duration(duration(t.limit))
		size = human.Bytes(t.limit)
	}
	var rule string
	switch t.mechanism {
	case byAge:
		rule = fmt.Sprintf("The brokers delete the records of %s that are older than %s, a segment at a time.", where, age)
		rule += describeHolds(c, t)
	case bySize:
		rule = fmt.Sprintf("The brokers delete the oldest segments of %s where a partition exceeds %s.", where, size)
	case byCompaction:
		rule = fmt.Sprintf("Compaction deletes the records of %s that have no key, or a newer record with their key.", where)
		if t.limit > 0 {
			rule += fmt.Sprintf(" It keeps them for %s.", age)
		}
	case byTombstoneAge:
		rule = fmt.Sprintf("Compaction deletes the tombstones of %s after %s, so a slower consumer misses those deletions.", where, age)
	case byLeavingTiers:
		rule = fmt.Sprintf("The brokers delete the records of %s that are only in tiered storage.", where)
	case byUncleanElection:
		return fmt.Sprintf("A replica of %s that is not in sync can become the leader. The records that it is missing are then lost.", where)
	}
	switch {
	case d.Count == 0 && d.IsFinal:
		return rule + " That affects no record yet, and cannot be undone once it does."
	case d.Count == 0:
		return rule + " That affects no record now."
	case d.Count == consequence.Unknown:
		return rule + " This cannot be undone."
	case t.mechanism == byCompaction:
		return rule + fmt.Sprintf(" It examines %s now, and cannot be undone.", d.Amount("record", "records"))
	case t.mechanism == bySize:
		return rule + fmt.Sprintf(" That is up to %s now, and cannot be undone.", human.Bytes(d.Count))
	}
	return rule + fmt.Sprintf(" That is %s now, and cannot be undone.", d.Amount("record", "records"))
}
