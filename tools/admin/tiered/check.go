package tiered

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/objects"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/partlog/defects"
	"github.com/gregorbroker/gregor/storage/remote"
	"github.com/gregorbroker/gregor/storage/remote/catalog"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/human"
)

// The kinds of findings. All but Orphan and Kept mean that records cannot be read.
const (
	Missing = "missing" // an object of a finished segment does not exist
	Damaged = "damaged" // it is too short, too long or invalid
	Gap     = "gap"     // neither the leader's disk nor a finished segment has some offsets of a log
	Hidden  = "hidden"  // the log uses the offsets of some orphans for other records
	Orphan  = "orphan"  // the metadata does not know some objects
	Kept    = "kept"    // the cluster no longer has a topic, and has not begun to delete its segments
)

// Finding is a difference between a store and the metadata. Its JSON names must not change, because scripts use them.
type Finding struct {
	Kind      string `json:"kind"`
	Topic     string `json:"topic"`
	TopicID   string `json:"topicId"`
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"` // the first one that is concerned
	Problem   string `json:"problem"`
}

func (f Finding) String() string {
	return human.Text(fmt.Sprintf("%s-%d: %s [%s]", f.Topic, f.Partition, f.Problem, f.Kind))
}

// Totals count what Check has verified and found. Their JSON names must not change.
type Totals struct {
	Partitions int   `json:"partitions"`
	Segments   int   `json:"segments"`
	Bytes      int64 `json:"bytes"`
	Damaged    int   `json:"damaged"`
	Orphans    int   `json:"orphans"`
}

// Checker compares a store with the metadata of a running cluster.
type Checker struct {
	Store  *remote.Storage
	Topics []string // nil means all
	Deep   bool     // download and verify every batch
	// Progress gets the bytes of each verified segment, and those of all. Calls may be concurrent.
	Progress func(bytes, total int64)

	Findings []Finding
	Totals   Totals

	metadata *Metadata
	failed   []error
}

// checked is a partition that the cluster, the metadata or the store has.
type checked struct {
	catalog.Partition
	exists            bool // as a tiered partition
	gone              bool // the cluster has no topic with its id
	hidden            int  // see HiddenSegments
	start, localStart admin.Offset
	before            []catalog.Entry // its segments before the store was asked
	stored            []remote.Stored
	damage            []error // of each entry of `before`
}

// Check sets Findings and Totals. The error names what could not be checked.
//
// Brokers copy and delete meanwhile. So the local starts are read first, and the log starts last, and a difference
// counts only if the metadata from before and after the requests to the store agree on it.
func (c *Checker) Check(ctx context.Context, cl *kgo.Client) error {
	topics, err := admin.DescribeTopics(ctx, cl, c.Topics)
	if err != nil {
		return err
	}
	existing, err := PartitionsOf(ctx, cl, topics)
	c.failed = append(c.failed, err)
	localStarts := topics.ListOffsets(ctx, cl, existing, admin.LocalStart)
	if c.metadata, err = ReadMetadata(ctx, cl); err != nil {
		return err
	}
	list, err := c.partitions(ctx, topics, existing)
	if err == nil {
		err = c.askStore(ctx, list)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", c.Store, err)
	}
	if err := c.metadata.CatchUp(ctx); err != nil {
		return err
	}
	starts := topics.ListOffsets(ctx, cl, existing, admin.LogStart)
	hidden, err := HiddenSegments(ctx, cl, topics, existing)
	c.failed = append(c.failed, err)
	for _, p := range list {
		p.start, p.localStart = starts[p.TopicPartition], localStarts[p.TopicPartition]
		p.hidden = hidden[p.TopicPartition]
		c.judge(p, c.metadata.Log(p.Partition))
	}
	for i, known := range c.metadata.catalogs {
		if known.Incomplete {
			c.failed = append(c.failed, fmt.Errorf("%s-%d has deleted or invalid records, so the metadata may be missing segments", ids.RemoteMetadataTopic, i))
		}
	}
	return errors.Join(c.failed...)
}

// partitions returns the partitions to check, in order.
func (c *Checker) partitions(ctx context.Context, topics admin.Topics, existing []ids.TopicPartition) ([]*checked, error) {
	all, names := map[catalog.Partition]*checked{}, map[string]bool{}
	add := func(p catalog.Partition) *checked {
		if all[p] == nil {
			all[p], names[p.Topic] = &checked{Partition: p, before: c.metadata.Log(p).Entries()}, true
			err := topics.Err(p.Topic)
			all[p].gone = topics[p.Topic] == nil && c.Topics == nil || errors.Is(err, kerr.UnknownTopicOrPartition) || err == nil && topics[p.Topic].TopicID != p.TopicID
		}
		return all[p]
	}
	for _, tp := range existing {
		add(catalog.Partition{TopicID: topics[tp.Topic].TopicID, TopicPartition: tp}).exists = true
	}
	for _, known := range c.metadata.catalogs {
		for _, l := range known.Logs() {
			if c.Topics == nil || slices.Contains(c.Topics, l.Partition.Topic) {
				add(l.Partition)
			}
		}
	}
	err := Scan(ctx, c.Store, c.Topics, func(s *catalog.Segment) { add(s.Partition) }, nil)
	// Verify names the damaged segments, and a segment that is gone may have expired.
	if err != nil && !errors.Is(err, partlog.ErrCorrupt) && !errors.Is(err, objects.ErrNotFound) {
		return nil, err
	}
	for _, name := range c.Topics {
		if !names[name] {
			c.failed = append(c.failed, fmt.Errorf("topic %s: it is not tiered, and the store has no segment of it", name))
		}
	}
	return slices.SortedFunc(maps.Values(all), func(a, b *checked) int {
		return cmp.Or(a.TopicPartition.Compare(b.TopicPartition), cmp.Compare(a.TopicID.String(), b.TopicID.String()))
	}), nil
}

// askStore lists the objects of the partitions and verifies their finished segments. It ends at the first error that
// is no finding.
func (c *Checker) askStore(ctx context.Context, list []*checked) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	var calls []func() error
	for _, p := range list {
		p.damage = make([]error, len(p.before))
		calls = append(calls, func() error {
			return c.Store.Stored(ctx, p.Partition, func(s remote.Stored) error { p.stored = append(p.stored, s); return nil })
		})
		for i, e := range p.before {
			if e.State != catalog.CopyFinished {
				continue
			}
			c.Totals.Segments, c.Totals.Bytes = c.Totals.Segments+1, c.Totals.Bytes+e.Size
			calls = append(calls, func() error {
				defer c.Progress(e.Size, c.Totals.Bytes)
				err := c.Store.Verify(ctx, e.Segment, c.Deep)
				if remote.IsDamage(err) || errors.Is(err, partlog.ErrCorrupt) { // the latter includes a wrong key
					p.damage[i], err = err, nil
				}
				return err
			})
		}
	}
	InParallel(len(calls), func(i int) {
		if ctx.Err() == nil {
			if err := calls[i](); err != nil {
				fail(err)
			}
		}
	})
	return context.Cause(ctx)
}

// judge adds the findings of a partition. `now` has its segments after the store was asked.
func (c *Checker) judge(p *checked, now *catalog.Log) {
	if c.Totals.Partitions++; p.gone && len(now.LastFinished(1)) > 0 {
		if len(p.stored) > 0 { // otherwise an operator has removed the objects
			c.add(p, Kept, p.stored[0].Start, "the store keeps %s of the topic id %s, which the cluster no longer has; 'gregor restore' can use them in another cluster",
				human.Count(len(p.stored), "segment", "segments"), p.TopicID)
		}
		return
	}
	known := make(map[ids.UUID]bool, len(p.before))
	for i, e := range p.before {
		known[e.ID] = true
		if err := p.damage[i]; err != nil && now.State(e.ID) == catalog.CopyFinished {
			kind := Damaged
			if errors.Is(err, objects.ErrNotFound) {
				kind = Missing
			}
			c.add(p, kind, e.Start, "offsets %d to %d: %v", e.Start, e.Last, err)
		}
	}
	if err := cmp.Or(p.start.Err, p.localStart.Err); err != nil && p.exists {
		c.failed = append(c.failed, admin.PartitionError(p.TopicPartition, fmt.Errorf("not checked for gaps: %w", err)))
	} else if p.exists {
		for _, g := range Gaps(now.Entries(), ids.Offset(p.start.Offset), ids.Offset(p.localStart.Offset)) {
			c.add(p, Gap, g.From, "offsets %d to %d are neither on the leader's disk nor in a remote segment", g.From, g.To-1)
		}
	}
	orphans := slices.DeleteFunc(p.stored, func(s remote.Stored) bool { return known[s.ID] || now.State(s.ID) != catalog.DeleteFinished })
	if len(orphans) > 0 && !p.exists && now == nil { // one line, because it may be another cluster's topic
		var bytes int64
		for _, s := range orphans {
			bytes += s.Bytes
		}
		c.add(p, Orphan, orphans[0].Start, "the store has %s (%s) of the topic id %s, of which the cluster has no such tiered partition; 'gregor restore' can use them",
			human.Count(len(orphans), "segment", "segments"), human.Bytes(bytes), p.TopicID)
		return
	}
	if len(orphans) > 0 && p.exists && p.hidden > 0 {
		c.add(p, Hidden, orphans[0].Start, "the log uses the offsets of %s for other records", human.Count(p.hidden, "unknown segment", "unknown segments"))
	}
	for _, s := range orphans {
		what := map[bool]string{true: "segment", false: "incomplete segment"}[s.Complete]
		c.add(p, Orphan, s.Start, "the metadata does not know the %s with the object %s (%s)", what, slices.Min(s.Keys), human.Bytes(s.Bytes))
	}
}

func (c *Checker) add(p *checked, kind string, offset ids.Offset, format string, args ...any) {
	if kind == Orphan || kind == Kept {
		c.Totals.Orphans++
	} else {
		c.Totals.Damaged++
	}
	c.Findings = append(c.Findings, Finding{kind, p.Topic, p.TopicID.String(), p.TopicPartition.Partition, int64(offset), fmt.Sprintf(format, args...)})
}

// Gaps returns the ranges within [from, to) that no finished segment has. The entries are in the order of their starts.
func Gaps(entries []catalog.Entry, from, to ids.Offset) (out defects.List) {
	for _, e := range entries {
		if e.State != catalog.CopyFinished || e.Start >= to {
			continue
		}
		if e.Start > from {
			out = append(out, defects.Defect{Kind: defects.RemoteGap, From: from, To: e.Start, Certain: true})
		}
		from = max(from, e.Last+1)
	}
	if from < to {
		out = append(out, defects.Defect{Kind: defects.RemoteGap, From: from, To: to, Certain: true})
	}
	return out
}
