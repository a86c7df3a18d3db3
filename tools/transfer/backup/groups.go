package backup

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/tools/admin/group"
	"github.com/gregorbroker/gregor/tools/admin/tiered"
	"github.com/gregorbroker/gregor/tools/human"
	"github.com/gregorbroker/gregor/tools/transfer"
	"github.com/gregorbroker/gregor/tools/transfer/archive"
	"github.com/gregorbroker/gregor/tools/transfer/mirror"
)

// groupOffsets is what a round has read.
type groupOffsets struct {
	byTopic  map[string][]archive.Offset
	wasRead  map[string]bool // of each listed group
	listsAll bool
}

// isUnknown reports whether a group may have offsets that were not read.
func (g *groupOffsets) isUnknown(name string) bool {
	wasRead, isListed := g.wasRead[name]
	return isListed && !wasRead || !isListed && !g.listsAll
}

func (j *job) readGroups(ctx context.Context) *groupOffsets {
	j.run.GroupLacks, j.run.Groups = nil, map[string]map[string]string{}
	j.readGroupSettings(ctx)
	hasAllSettings := len(j.run.GroupLacks) == 0
	found := &groupOffsets{byTopic: map[string][]archive.Offset{}, wasRead: map[string]bool{}}
	var list []group.Listed
	found.listsAll = j.read(ctx, &j.run.GroupLacks, "the present offsets of some groups", func() (err error) {
		list, err = group.List(ctx, j.cl)
		return err
	})
	list = slices.DeleteFunc(list, func(g group.Listed) bool { return g.Group == mirror.ReportGroup }) // it has reports, not offsets
	tiered.InParallel(len(list), func(i int) {
		name := list[i].Group
		var offsets map[string][]archive.Offset
		wasRead := j.read(ctx, &j.run.GroupLacks, "the present offsets of the group "+name, func() (err error) {
			offsets, err = j.readOffsets(ctx, list[i])
			return err
		})
		j.mu.Lock()
		defer j.mu.Unlock()
		found.wasRead[name] = wasRead
		if _, hasSettings := j.run.Groups[name]; !hasSettings {
			j.run.Groups[name] = nil
		}
		for topic, some := range offsets {
			found.byTopic[topic] = append(found.byTopic[topic], some...)
		}
	})
	// A queue that was created since the settings were read must not be saved without them.
	lacksSettings := func(g group.Listed) bool { return g.IsShare() && len(j.run.Groups[g.Group]) == 0 }
	if hasAllSettings && slices.ContainsFunc(list, lacksSettings) {
		j.readGroupSettings(ctx)
	}
	return found
}

// carryQueueSettings keeps the settings of deleted queues whose offsets the run has taken from the last run.
func (j *job) carryQueueSettings() {
	for _, t := range j.run.Topics {
		for _, o := range t.Offsets {
			if _, exists := j.run.Groups[o.Group]; o.Queue && !exists {
				j.run.Groups[o.Group] = j.last.Groups[o.Group]
			}
		}
	}
}

// readGroupSettings keeps the earlier settings of groups that cannot be read.
func (j *job) readGroupSettings(ctx context.Context) {
	var found map[string]transfer.Settings
	var listErr error
	j.read(ctx, &j.run.GroupLacks, "the present settings of groups", func() (failed error) {
		found, listErr = transfer.GroupSettings(ctx, j.cl)
		for _, name := range slices.Sorted(maps.Keys(found)) {
			if err := found[name].Err; err != nil && failed == nil {
				failed = fmt.Errorf("%s: %w", human.Text(name), err)
			}
		}
		return cmp.Or(listErr, failed)
	})
	for name, settings := range j.last.Groups {
		if listErr != nil && settings != nil {
			j.run.Groups[name] = settings
		}
	}
	for name, s := range found {
		j.run.Groups[name] = s.Own
		if s.Err != nil {
			j.run.Groups[name] = j.last.Groups[name]
		}
	}
}

// readOffsets returns the offsets of a group only if they are complete.
func (j *job) readOffsets(ctx context.Context, g group.Listed) (map[string][]archive.Offset, error) {
	found, err := transfer.ReadOffsets(ctx, j.cl, g.Group, g.IsShare())
	for name, failed := range found.Errs {
		// Other topics are deleted, or newer than the round.
		if slices.ContainsFunc(j.topics, func(t *topicCopy) bool { return t.Name == name }) {
			err = failed
		}
	}
	if err != nil {
		return nil, err
	}
	return found.ByTopic, nil
}

// setOffsets takes the offsets that were read for the topic's name, and keeps the earlier ones of groups that could not be
// read. Those only repeat more records. Unless the topic was listed before they were read, they may be those of a former topic.
func (t *topicCopy) setOffsets(found *groupOffsets, wasListed bool) {
	earlier := t.Offsets
	t.Offsets = nil
	for _, o := range found.byTopic[t.Name] {
		if !wasListed {
			o.Offset, o.State = 0, nil
		}
		if o.Partition >= 0 && int(o.Partition) < len(t.Partitions) {
			t.Offsets = append(t.Offsets, o)
		}
	}
	for _, o := range earlier {
		if found.isUnknown(o.Group) {
			o.Epoch = carriedEpoch
			t.Offsets = append(t.Offsets, o)
		}
	}
	slices.SortFunc(t.Offsets, func(a, b archive.Offset) int {
		return cmp.Or(cmp.Compare(a.Partition, b.Partition), strings.Compare(a.Group, b.Group))
	})
}

// carriedEpoch is the epoch of an offset from an earlier run or round.
const carriedEpoch = -2

// rewindDiverged moves back the offsets of groups that have read records which the log has dropped since (KIP-320). Their
// consumers cannot do that after a restore, because the topic has new leader epochs.
func (s *portion) rewindDiverged(ctx context.Context, partition int32) error {
	t, at, ends := s.topic, s.at[partition], map[int32]int64{}
	first, _ := slices.BinarySearchFunc(t.Offsets, partition, func(o archive.Offset, p int32) int { return cmp.Compare(o.Partition, p) })
	for i := first; i < len(t.Offsets) && t.Offsets[i].Partition == partition; i++ {
		o := &t.Offsets[i]
		if at.History != t.lastHistory(partition) {
			o.State = nil // it may describe the dropped records
			if o.Epoch == carriedEpoch {
				o.Offset = 0
			}
		}
		if o.Queue || o.Epoch < 0 || o.Epoch >= at.LastEpoch {
			continue
		}
		end, known := ends[o.Epoch]
		if !known {
			var err error
			if end, err = t.leaders.EndOfEpoch(ctx, partition, s.waits.Next(), o.Epoch); err != nil {
				return err
			}
			ends[o.Epoch] = end
		}
		if end >= 0 {
			o.Offset = min(o.Offset, end)
		}
	}
	return nil
}

func (t *topicCopy) lastHistory(partition int32) int {
	if t.last == nil || int(partition) >= len(t.last.Partitions) {
		return 0
	}
	return t.last.Partitions[partition].History
}
