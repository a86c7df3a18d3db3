package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/gregorbroker/gregor/protocol/batch"
)

// Selection is a topic as a restore creates it. Its Packs only describe it: the records are those of its parts.
type Selection struct {
	*Topic
	Run   string   // the newest that it needs
	Parts []*Topic // each has later offsets than the one before it
	// Doubt names records before the chosen time that may be missing, beside those that Topic.Incomplete names.
	Doubt error
	// Ambiguity is set if the topic or one of its logs was replaced between the runs before and after the chosen time. The
	// selection has the new log, but only timestamps, which producers choose, suggest that this log existed at that time.
	Ambiguity error
	// EndsEarly is set if no run has saved the topic after the chosen time.
	EndsEarly bool
	// GroupsStartOver is set if no run has the offsets that its groups had before the chosen time.
	GroupsStartOver bool

	transactions *Topic // the records that CutTransactions examines, or nil
}

// Select returns some topics of a run as they were saved. No names mean all.
func (r *Run) Select(names []string) (list []*Selection) {
	for _, t := range r.Topics {
		if len(names) == 0 || slices.Contains(names, t.Name) {
			list = append(list, &Selection{Topic: t, Run: r.Name, Parts: []*Topic{t}})
		}
	}
	return list
}

// span is a topic in the last run before a time, and in the first run after it. Either may be nil.
type span struct {
	before, after *Topic
	run           string // that has `after`
	// byTimestamps is set if `before` is later than the time, and only the timestamps of its records are earlier.
	byTimestamps bool
	settled      bool
	// isCutShort is set if `after` is from a run that was active at the time, because `next`, which may be nil, has lost
	// some of its records.
	isCutShort bool
	next       *Topic
}

// Until returns some topics with their records before a time, and the run that has the other settings of that time.
// `runs` has the newest first, and no names mean all topics.
//
// Two clocks count. What a run has saved before the time is earlier, whatever its timestamps are, and only such a run has
// offsets with which no group skips a record. The records after these end at the first timestamp that is not earlier.
func (s *Store) Until(ctx context.Context, runs []string, at time.Time, names []string) (base *Run, list []*Selection, _ error) {
	base, later, err := s.lastRunBefore(ctx, runs, at)
	if err != nil {
		return nil, nil, err
	}
	spans := map[string]*span{}
	for _, selected := range cmp.Or(base, &Run{}).Select(names) {
		spans[selected.Name] = &span{before: selected.Topic, after: selected.Topic, run: base.Name}
	}
	hasEarlier, hasLater := base != nil, false
	for _, name := range slices.Backward(later) {
		r, err := s.Run(ctx, name)
		if err != nil {
			return nil, nil, err
		}
		base = cmp.Or(base, r)
		base.addNewGroups(r)
		base.addTransactions(r)
		for _, selected := range r.Select(names) {
			if spans[selected.Name] == nil && (!hasLater || len(names) > 0) {
				spans[selected.Name] = &span{}
			}
		}
		hasLater = hasLater || !r.Time.Before(at)
		settled := len(spans) >= len(names)
		for topic, sp := range spans {
			sp.advance(r, r.Topic(topic), at, hasEarlier)
			settled = settled && sp.settled
		}
		if settled && hasLater {
			break
		}
	}
	for _, topic := range slices.Sorted(maps.Keys(spans)) {
		selected, err := s.selectUntil(ctx, spans[topic], at, hasEarlier)
		if err != nil {
			return nil, nil, fmt.Errorf("topic %s: %w", topic, err)
		}
		list = append(list, selected)
	}
	return base, list, nil
}

// addNewGroups adds the settings of the groups that only a later run knows, because setOffsets gives these groups offsets too.
func (r *Run) addNewGroups(later *Run) {
	if r.Groups == nil {
		r.Groups = map[string]map[string]string{}
	}
	for name, settings := range later.Groups {
		if _, isKnown := r.Groups[name]; !isKnown {
			r.Groups[name] = settings
		}
	}
}

// lastRunBefore returns the newest run that has ended before a time, or nil, and the names of the runs after it.
func (s *Store) lastRunBefore(ctx context.Context, runs []string, at time.Time) (*Run, []string, error) {
	for i, name := range runs {
		if RunTime(name).After(at) {
			continue
		}
		r, err := s.Run(ctx, name)
		if err != nil || r.Ended.Before(at) {
			return r, runs[:i], err
		}
	}
	return nil, runs, nil
}

// advance looks at a topic in the next run, which is nil if the run lacks it.
func (sp *span) advance(r *Run, t *Topic, at time.Time, hasEarlierRun bool) {
	switch {
	case sp.settled:
	case sp.byTimestamps && !continues(sp.before, t):
		sp.settled = true
	case sp.isDuringRun() && !sp.isCoveredBy(t):
		sp.isCutShort, sp.next, sp.settled = true, t, true
	case t == nil:
		sp.before = cmp.Or(sp.before, sp.after)
		sp.after, sp.settled = nil, true
	default:
		sp.after, sp.run = t, r.Name
		sp.settled = !t.Time.Before(at)
		// Records with old timestamps can be written long after them, as by an import.
		allEarlier := t.Span() > 0 && t.Summary().NewestMs < at.UnixMilli()
		if allEarlier && !hasEarlierRun && sp.settled {
			sp.before, sp.byTimestamps, sp.settled = cmp.Or(sp.before, t), true, false
		}
	}
}

// isDuringRun reports whether `after` was saved by a run that began before the time, and ended after it.
func (sp *span) isDuringRun() bool {
	return sp.after != nil && !sp.byTimestamps && sp.after.Time.After(cmp.Or(sp.before, &Topic{}).Time)
}

// isCoveredBy reports whether a later topic begins no later than the records of `after` that `before` lacks.
func (sp *span) isCoveredBy(t *Topic) bool {
	if t == nil || !t.IsSameLog(sp.after) {
		return false
	}
	for i, p := range sp.after.Partitions {
		if sp.before != nil && sp.before.ID == t.ID {
			p.Start = max(p.Start, sp.before.partition(i).End)
		}
		if p.Start < t.partition(i).Start && !t.IsPurged() {
			return false
		}
	}
	return true
}

// doubtAboutEnds is for a span that is cut short. A partition is whole if it has a record after the time, or has not grown.
func (sp *span) doubtAboutEnds(ends []int64) error {
	isSameLog := sp.next != nil && sp.next.IsSameLog(sp.after) && len(sp.next.Partitions) == len(ends)
	for i, p := range sp.after.Partitions {
		if ends[i] == p.End && (!isSameLog || sp.next.Partitions[i].End > p.End) {
			return fmt.Errorf("%s may be missing records after %s: the chosen time is while a run was active, and the next run has lost older records",
				sp.after.Name, timeText(sp.after.Time))
		}
	}
	return nil
}

// doubtAboutStarts is for partitions that no run before the time has. Before the first run, a log that has records at the time
// may simply begin where retention has left it. If a group's application has purged it, the results may be cut off too.
func doubtAboutStarts(before, after *Topic, ends []int64, isNew bool) error {
	isYoung := after.Time.UnixMilli()-after.Summary().OldestMs < after.retentionMs()/2
	mayBePurgedByGroup := isYoung && len(after.Offsets) > 0
	isSuspect := isNew || !after.hasRecordsBefore(ends) || mayBePurgedByGroup
	for i, p := range after.Partitions {
		hasUnseenStart := i >= len(before.Partitions) && p.Start > 0
		mayBeLostLater := isSuspect || p.Gap > 0
		if hasUnseenStart && mayBeLostLater && !after.IsPurged() {
			return fmt.Errorf("%s-%d is missing the offsets 0-%d, which were deleted before a run saw them, perhaps after the chosen time",
				after.Name, i, p.Start-1)
		}
	}
	return nil
}

// IsSameLog reports whether a topic has all offsets up to the ends that an earlier run has saved, with the same meaning.
func (t *Topic) IsSameLog(earlier *Topic) bool {
	for i, a := range earlier.Partitions {
		if b := t.partition(i); b.History != a.History || b.End < a.End {
			return false
		}
	}
	return t.ID == earlier.ID
}

// continues reports whether a later run has the same logs, and no offsets are missing between the two.
func continues(before, after *Topic) bool {
	if after == nil || !after.IsSameLog(before) {
		return false
	}
	for i, a := range before.Partitions {
		if after.partition(i).Start > a.End {
			return false
		}
	}
	return true
}

// partition returns an empty partition for one that the topic lacks.
func (t *Topic) partition(i int) Partition {
	if i < len(t.Partitions) {
		return t.Partitions[i]
	}
	return Partition{}
}

// withPartitions returns a copy whose partitions can be changed.
func (t *Topic) withPartitions(count int) *Topic {
	out := *t
	out.Partitions = make([]Partition, count)
	copy(out.Partitions, t.Partitions)
	return &out
}

func (s *Store) selectUntil(ctx context.Context, sp *span, at time.Time, hasEarlierRun bool) (*Selection, error) {
	before, after := sp.before, sp.after
	if before != nil && before.Time.IsZero() && after != nil { // it has only settings
		before, hasEarlierRun = nil, before.ID != after.ID
	}
	var ends []int64
	if after != nil {
		var err error
		if ends, err = s.findEnds(ctx, before, after, at.UnixMilli()); err != nil {
			return nil, err
		}
	}
	ambiguity := checkReplaced(before, after, ends)
	if before != nil && after != nil && before.ID != after.ID {
		if after.hasRecordsBefore(ends) {
			before = nil
		} else {
			after = nil
		}
	}
	if after == nil {
		selected := &Selection{Topic: before, Run: sp.run, Parts: []*Topic{before}}
		selected.Doubt = fmt.Errorf("%s was deleted before the next run, so the backup is missing its records after %s", before.Name, timeText(before.Time))
		return selected, nil
	}
	before = cmp.Or(before, &Topic{})
	selected := join(before, after, ends, !sp.byTimestamps)
	selected.Run, selected.EndsEarly = sp.run, !after.Time.IsZero() && after.Time.Before(at) && !sp.isCutShort
	selected.Ambiguity = ambiguity
	earlier, first := before, after
	if sp.byTimestamps { // no run is before the time
		earlier, first = &Topic{}, before
	}
	selected.transactions = selected.newTransactions(earlier, after)
	selected.Doubt = errors.Join(selected.Doubt, doubtAboutStarts(earlier, first, ends, hasEarlierRun))
	if sp.isCutShort {
		selected.Doubt = errors.Join(selected.Doubt, sp.doubtAboutEnds(ends))
	}
	return selected, nil
}

// checkReplaced returns an error if taking `after` up to some ends drops saved records, because they belong to another log.
func checkReplaced(before, after *Topic, ends []int64) error {
	if before == nil || after == nil || before.Span() == 0 {
		return nil
	}
	when := fmt.Sprintf("after the run of %s, and the backup does not show whether that was before the chosen time", timeText(before.Time))
	if before.ID != after.ID {
		if !after.hasRecordsBefore(ends) {
			return nil
		}
		return fmt.Errorf("%s was deleted and created again %s", before.Name, when)
	}
	for i, p := range after.Partitions {
		old := before.partition(i)
		if old.Start < old.End && old.History != p.History && ends[i] >= old.End && !after.IsPurged() {
			return fmt.Errorf("%s-%d got other records at saved offsets %s", before.Name, i, when)
		}
	}
	return nil
}

func (t *Topic) hasRecordsBefore(ends []int64) bool {
	for i, p := range t.Partitions {
		if ends[i] > p.Start {
			return true
		}
	}
	return false
}

// findEnds returns, for each partition of `after`, the offset of the first record that `before` lacks and whose timestamp is
// not before a time, or else its end.
func (s *Store) findEnds(ctx context.Context, before, after *Topic, ms int64) (ends []int64, _ error) {
	searched, open := after.withPartitions(len(after.Partitions)), 0
	for i, b := range after.Partitions {
		if before != nil && before.ID == after.ID && before.partition(i).History == b.History {
			searched.Partitions[i].Start = min(max(b.Start, before.partition(i).End), b.End)
		}
		if searched.Partitions[i].Start < b.End {
			open++
		}
		ends = append(ends, b.End)
	}
	for pack, err := range s.packs(ctx, after, func(r Ref) bool { return open > 0 && r.NewestMs >= ms }) {
		var chunks []Chunk
		if err == nil {
			chunks, err = s.chunks(ctx, after, pack)
		}
		if err != nil {
			return nil, err
		}
		position := int64(0)
		for _, c := range chunks {
			position += c.Bytes
			if c.NewestMs < ms || !searched.needs(c) {
				continue
			}
			p := &searched.Partitions[c.Partition]
			found, err := s.searchChunk(ctx, s.prefix+after.key(pack), position-c.Bytes, c, p.Start, ms)
			if err != nil {
				return nil, err
			}
			if found < c.End {
				ends[c.Partition], p.Start = min(found, p.End), p.End
				open--
			}
		}
	}
	return ends, nil
}

// searchChunk returns the first offset, not before `from`, whose timestamp is not before a time, or else the chunk's end.
func (s *Store) searchChunk(ctx context.Context, key string, position int64, c Chunk, from, ms int64) (int64, error) {
	data := make([]byte, c.Bytes)
	if err := s.objects.Get(ctx, key, position, data); err != nil {
		return 0, err
	}
	found := c.End
	err := c.eachBatch(key, data, func(v batch.View) error {
		if found < c.End || v.MaxTimestamp() < ms || int64(v.NextOffset()) <= from {
			return nil
		}
		it, err := v.Iterate(maxRecordsBytes)
		if err != nil {
			return err
		}
		defer it.Release()
		for r := new(batch.Record); found == c.End && it.Next(r); {
			if int64(r.Offset) >= from && r.Timestamp >= ms {
				found = int64(r.Offset)
			}
		}
		return it.Err()
	})
	return found, err
}

// join takes all records of `before`, and those of `after` up to some ends. `before` is empty if no earlier run has the topic.
func join(before, after *Topic, ends []int64, hasEarlierOffsets bool) *Selection {
	count := len(after.Partitions)
	first, second, whole := before.withPartitions(count), after.withPartitions(count), after.withPartitions(count)
	selected, sameLog := &Selection{Topic: whole, Parts: []*Topic{first, second}}, make([]bool, count)
	if before.Name != "" { // the settings may be what has gone wrong
		whole.Configs, whole.Inherited = before.Configs, before.Inherited
		whole.Packs = slices.Concat(before.Packs, after.Packs)
	}
	var holes, compacted []int
	for i := range count {
		a, b, p := &first.Partitions[i], &second.Partitions[i], &whole.Partitions[i]
		has, reachesEnd := i < len(before.Partitions), ends[i] == b.End
		b.End, b.Gap = ends[i], 0
		if !reachesEnd {
			b.Lacks = ""
		}
		sameLog[i] = has
		isWholeTable := reachesEnd && b.Compacted > a.End && b.Start <= a.Start
		switch {
		case has && after.IsPurged(): // its records come again from the offsets of the earlier run
			*p, *b = *a, Partition{}
			continue
		case has && a.History != b.History && b.End < a.End:
			*p, *b = *a, Partition{}
			p.Lacks = "the log has lost records before the next run"
			continue
		case has && b.Start > a.End && b.Start == b.End:
			*p, *b = *a, Partition{}
			p.Lacks = "they were deleted before the next run, and some may be older than the chosen time"
			continue
		case !has || a.History != b.History || isWholeTable:
			sameLog[i] = has && a.History == b.History
			*p, *a = *b, Partition{}
		default:
			if b.Start > a.End {
				holes = append(holes, i)
			}
			b.Start = max(b.Start, a.End)
			b.End = max(b.End, b.Start)
			a.LeftOut = b.LeftOut // the later run has completed the transactions of the earlier one
			*p = *b
			p.Start, p.Gap = a.Start, a.Gap
		}
		isExact := reachesEnd && a.End == 0 // `after` is taken alone, and up to its end
		if !isExact && b.Start < b.End && b.Compacted > b.Start {
			compacted = append(compacted, i)
		}
	}
	selected.setDoubt(holes, compacted)
	selected.setOffsets(before.Offsets, after.Offsets, func(partition int32) bool { return hasEarlierOffsets && sameLog[partition] })
	return selected
}

func (s *Selection) setDoubt(holes, compacted []int) {
	if len(holes) > 0 {
		i := holes[0]
		s.Doubt = fmt.Errorf("%s-%d is missing the offsets %d-%d, which were deleted between two runs (partitions with such a gap: %d)",
			s.Name, i, s.Parts[0].Partitions[i].End, s.Parts[1].Partitions[i].Start-1, len(holes))
	}
	if len(compacted) > 0 {
		s.Doubt = errors.Join(s.Doubt, fmt.Errorf("%s was compacted before the next run, so keys that were written again after the chosen time "+
			"may have older values, or none; --run without --until gives an exact earlier state", s.Name))
	}
}

// setOffsets gives groups their earlier offsets where these are valid. Others start over: a later offset would skip
// records whose results are cut off.
func (s *Selection) setOffsets(earlier, later []Offset, isValid func(partition int32) bool) {
	type place struct {
		group     string
		partition int32
	}
	known := map[place]bool{}
	s.Offsets = nil
	for i, o := range slices.Concat(earlier, later) {
		if known[place{o.Group, o.Partition}] || o.Partition < 0 || int(o.Partition) >= len(s.Partitions) {
			continue
		}
		if i >= len(earlier) || !isValid(o.Partition) {
			s.GroupsStartOver = s.GroupsStartOver || o.Offset > s.Partitions[o.Partition].Start
			o.Offset, o.Metadata, o.State = 0, "", nil
		}
		known[place{o.Group, o.Partition}] = true
		s.Offsets = append(s.Offsets, o)
	}
}
