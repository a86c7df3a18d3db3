package rebuild

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/epochs"
	"github.com/gregorbroker/gregor/storage/producers"
	"github.com/gregorbroker/gregor/storage/remote"
	"github.com/gregorbroker/gregor/storage/remote/catalog"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/tiered"
)

// The results for a topic.
const (
	Possible = "possible" // without --execute
	Restored = "restored"
	Exists   = "exists" // the cluster has the topic with this id, and the store has nothing that it lacks
	Failed   = "failed"
)

// Topic is a topic in the store. Its JSON names must not change, because scripts use them.
type Topic struct {
	Topic      string       `json:"topic"`
	ID         string       `json:"id"`
	LastCopy   time.Time    `json:"lastCopy"` // when its newest segment was stored
	Result     string       `json:"result"`
	Partitions []*Partition `json:"partitions"`

	id     ids.TopicID
	epoch  ids.LeaderEpoch // the highest stored one
	exists bool            // in the cluster, which lacks some of its segments
	err    error
}

// Partition is what the store has of a partition: the offsets in [Start, End), except for the gaps.
type Partition struct {
	Partition int32               `json:"partition"`
	Start     int64               `json:"start"`
	End       int64               `json:"end"`
	Segments  int                 `json:"segments"`
	Bytes     int64               `json:"bytes"`  // of these segments, before the store's compression
	Unused    int                 `json:"unused"` // other segments: duplicates, deleted records, and those of another history
	Gaps      []admin.OffsetRange `json:"gaps"`
	// OpenTransactions has the first offset of each transaction whose end is not in the store.
	OpenTransactions []int64   `json:"openTransactions"`
	Histories        []History `json:"histories,omitempty"`

	id            catalog.Partition
	segments      []*catalog.Segment  // all that the store has; after choose, those to restore
	skipped       []remote.Stored     // see unreadableSegments
	rejected      []*catalog.Segment  // of the histories that were not chosen
	pieces        []catalog.Piece     // of the chosen segments
	epochs        []epochs.Entry      // of the chosen log
	unreadable    []admin.OffsetRange // the gaps that the cluster has after the restore
	deletedBefore ids.Offset          // the log start of a partition that exists
}

// MaxPartitions is the largest number that a controller creates with one request.
const MaxPartitions = 10_000

// Existed reports whether the cluster already had the topic, and lacked only some of its segments.
func (t *Topic) Existed() bool { return t.exists }

func (t *Topic) fail(err error) {
	if err != nil && t.Result != Failed {
		t.Result, t.err = Failed, fmt.Errorf("topic %s: %w", t.Topic, err)
	}
}

// grow adds empty partitions until there are n.
func (t *Topic) grow(n int32) {
	for i := int32(len(t.Partitions)); i < n; i++ {
		t.Partitions = append(t.Partitions, &Partition{Partition: i, Gaps: []admin.OffsetRange{}, OpenTransactions: []int64{},
			id: catalog.Partition{TopicID: t.id, TopicPartition: ids.TopicPartition{Topic: t.Topic, Partition: i}}})
	}
}

// addSegment adds a segment to its topic. Segments arrive topic by topic.
func addSegment(list []*Topic, s *catalog.Segment) []*Topic {
	p := s.Partition
	if n := len(list); n == 0 || list[n-1].id != p.TopicID || list[n-1].Topic != p.Topic {
		list = append(list, &Topic{Topic: p.Topic, ID: p.TopicID.String(), Result: Possible, Partitions: []*Partition{}, id: p.TopicID})
	}
	t := list[len(list)-1]
	if p.Partition >= MaxPartitions {
		t.fail(fmt.Errorf("it has more than %d partitions, which a controller does not create at once", MaxPartitions))
		return list
	}
	t.grow(p.Partition + 1)
	t.Partitions[p.Partition].segments = append(t.Partitions[p.Partition].segments, s)
	if stored := time.UnixMilli(s.EventTime).UTC(); stored.After(t.LastCopy) {
		t.LastCopy = stored
	}
	for _, e := range s.Epochs {
		t.epoch = max(t.epoch, e.Epoch)
	}
	return list
}

// selectTopics applies the options to the topics of the store. The error names the arguments that match nothing.
func (o *Options) selectTopics(list []*Topic, names []string) ([]*Topic, error) {
	var errs []error
	chosen, idsOf := map[string]bool{}, map[string][]string{}
	for _, id := range o.IDs {
		if i := slices.IndexFunc(list, func(t *Topic) bool { return t.ID == id }); i >= 0 {
			chosen[list[i].Topic] = true
		} else {
			errs = append(errs, fmt.Errorf("--id %s: the store has no such topic", id))
		}
	}
	if len(errs) > 0 { // a mistyped id must not restore another topic of the name
		return nil, errors.Join(errs...)
	}
	list = slices.DeleteFunc(list, func(t *Topic) bool { return chosen[t.Topic] && !slices.Contains(o.IDs, t.ID) })
	for _, t := range list {
		idsOf[t.Topic] = append(idsOf[t.Topic], t.ID)
	}
	for _, t := range list {
		if all := idsOf[t.Topic]; len(all) > 1 {
			t.fail(fmt.Errorf("the store has several topics of this name (%s); choose one with --id", strings.Join(all, ", ")))
		} else if n := int32(len(t.Partitions)); o.Partitions != 0 && o.Partitions < n {
			t.fail(fmt.Errorf("the store has segments of partition %d, so --partitions must be at least %d", n-1, n))
		}
		t.grow(o.Partitions)
	}
	for _, name := range names {
		if idsOf[name] == nil {
			errs = append(errs, fmt.Errorf("topic %s: the store has no complete segment of it", name))
		}
	}
	return list, errors.Join(errs...)
}

// stateReader is implemented by remote.Storage.
type stateReader interface {
	StateAfter(context.Context, *catalog.Segment) (snapshot, checkpoint []byte, err error)
	OpenTransactions(context.Context, []catalog.Piece) ([]producers.Info, error)
	EachBatch(context.Context, catalog.Piece, func(batch.View) (bool, error)) error
}

// chooseAll chooses the segments of all partitions, and returns the errors of damaged ones.
func chooseAll(ctx context.Context, list []*Topic, read stateReader, history string) error {
	var all []*Partition
	var owners []*Topic
	for _, t := range list {
		all, owners = append(all, t.Partitions...), append(owners, slices.Repeat([]*Topic{t}, len(t.Partitions))...)
	}
	damage, failures := make([]error, len(all)), make([]error, len(all))
	tiered.InParallel(len(all), func(i int) { damage[i], failures[i] = all[i].chooseHistory(ctx, read, history) })
	for i, err := range failures {
		owners[i].fail(admin.PartitionError(all[i].id.TopicPartition, err))
	}
	return errors.Join(damage...)
}

// choose keeps the segments of the log that the latest leader had. The new leader decides in the same way, and aborts
// the transactions that are open after the last segment. So a last segment is left out if they cannot be found.
func (p *Partition) choose(ctx context.Context, read stateReader, history string) (damage, _ error) {
	stored, c := p.segments, catalog.New()
	for _, s := range p.segments {
		for _, r := range catalog.Recovered(s, false, 0) {
			c.Apply(&r, ids.NoOffset)
		}
	}
	p.segments = nil
	if err := compareOverlaps(ctx, read, stored); err != nil {
		return nil, err
	}
	log := c.Log(p.id.Key())
	for last := log.Newest(); last != nil; last = log.Newest() {
		lost, err := p.takeLineage(ctx, read, log, last, history)
		if err == nil && lost != nil {
			lost = fmt.Errorf("the segment with offsets %d to %d has lost its indexes, so records that were deleted or dropped before it may return: %w", last.Start, last.Last, lost)
			return errors.Join(damage, admin.PartitionError(p.id.TopicPartition, lost)), nil
		}
		if !remote.IsDamage(err) {
			return damage, err
		}
		damage = errors.Join(damage, admin.PartitionError(p.id.TopicPartition, fmt.Errorf("the segment with offsets %d to %d is left out: %w", last.Start, last.Last, err)))
		c.Apply(new(catalog.Updated(last, catalog.DeleteStarted, ids.NoNode, 0)), ids.NoOffset)
	}
	return damage, nil
}

// takeLineage chooses the log that ends with a segment. `lost` says why that segment's indexes are unreadable.
func (p *Partition) takeLineage(ctx context.Context, read stateReader, log *catalog.Log, last *catalog.Segment, wanted string) (lost, _ error) {
	_, checkpoint, lost := read.StateAfter(ctx, last)
	if lost != nil && !remote.IsDamage(lost) {
		return nil, lost
	}
	var stored []epochs.Entry
	if history, err := epochs.Parse(checkpoint); lost == nil && err == nil {
		stored = history.Entries()
	}
	open, err := read.OpenTransactions(ctx, log.Through(last, stored))
	if err != nil {
		return nil, err
	}
	start, history := log.Lineage(last, stored)
	if a, b := log.Conflict(last, history); a != nil {
		return nil, conflict{a, b}
	}
	if dropped := log.Dropped(history); dropped != nil {
		if wanted != Newer {
			return nil, conflict{dropped, last}
		}
		// The newer log may need the beginning of a dropped segment, so the leader epochs choose its segments, and not the split.
		var all []*catalog.Segment
		for _, e := range log.Entries() {
			all = append(all, e.Segment)
		}
		p.addHistories(conflict{dropped, last}, all, wanted)
	}
	var deletedBefore ids.Offset
	if len(stored) > 0 {
		deletedBefore = stored[0].Start
	}
	p.Start = int64(p.firstOffset(start, deletedBefore))
	p.End = p.Start
	p.pieces, p.epochs = log.View(history, nil).From(start), history
	for _, piece := range p.pieces {
		if from := int64(max(piece.From, start)); from > p.End {
			p.Gaps = append(p.Gaps, admin.OffsetRange{Start: p.End, End: from})
		}
		p.segments, p.End, p.Bytes = append(p.segments, piece.Segment), int64(piece.To), p.Bytes+piece.Size
	}
	p.unreadable = p.Gaps
	for _, s := range open {
		p.OpenTransactions = append(p.OpenTransactions, int64(s.TxnFirst))
	}
	slices.Sort(p.OpenTransactions)
	return lost, nil
}

var errDeleting = errors.New("the cluster has deleted a topic with this id, and is deleting its segments; if its controllers have lost the topic instead, restore it in another cluster")

// records returns the records after which the metadata has exactly the chosen segments. `known` is what an interrupted
// run has left. Its other segments are removed from the metadata, which deletes no object while the topic does not exist.
func (p *Partition) records(known *catalog.Log, nowMs int64) (out []catalog.Record, _ error) {
	chosen := make(map[ids.UUID]bool, len(p.segments))
	for _, s := range p.segments {
		chosen[s.ID] = true
	}
	for _, e := range known.Entries() {
		if e.Broker != ids.NoNode || known.Witnessed() != ids.NoOffset {
			return nil, errDeleting
		}
		if !chosen[e.ID] || e.State == catalog.DeleteStarted {
			out = append(out, catalog.Updated(e.Segment, catalog.DeleteStarted, ids.NoNode, nowMs), catalog.Updated(e.Segment, catalog.DeleteFinished, ids.NoNode, nowMs))
		}
	}
	for _, s := range p.segments {
		if known.State(s.ID) != catalog.CopyFinished {
			out = append(out, catalog.Recovered(s, false, nowMs)...)
		}
	}
	return out, nil
}
