package rebuild

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/remote"
	"github.com/gregorbroker/gregor/storage/remote/catalog"
	"github.com/gregorbroker/gregor/tools/admin"
)

// unreadableSegments has the segments whose manifest or records are missing, or whose manifest is damaged.
type unreadableSegments map[catalog.Partition][]remote.Stored

func (u unreadableSegments) add(p catalog.Partition, o remote.Stored) { u[p] = append(u[p], o) }

// assign gives the segments to their partitions. The error names the topics that have no other segments, unless --id rules them out.
func (u unreadableSegments) assign(list []*Topic, chosenIDs []string) error {
	byID, errs := map[ids.TopicID]*Topic{}, map[ids.TopicID]error{}
	for _, t := range list {
		byID[t.id] = t
	}
	for p, segments := range u {
		if t := byID[p.TopicID]; t != nil && t.Topic == p.Topic && p.Partition < MaxPartitions {
			t.grow(p.Partition + 1)
			t.Partitions[p.Partition].skipped = segments
		} else if len(chosenIDs) == 0 || !slices.ContainsFunc(list, func(t *Topic) bool { return t.Topic == p.Topic && slices.Contains(chosenIDs, t.ID) }) {
			errs[p.TopicID] = fmt.Errorf("topic %s with the id %s is left out, because none of its segments has both records and a valid manifest; recover these objects, or move the others out of the store", p.Topic, p.TopicID)
		}
	}
	return errors.Join(slices.SortedFunc(maps.Values(errs), func(a, b error) int { return strings.Compare(a.Error(), b.Error()) })...)
}

// firstOffset returns the log start, given that of the readable segments. Unreadable segments before them become a gap, so that a later
// run can add them. The new leader decides in the same way.
func (p *Partition) firstOffset(readable, deletedBefore ids.Offset) ids.Offset {
	for _, o := range p.skipped {
		readable = min(readable, max(o.Start, deletedBefore))
	}
	return readable
}

// checkManifests returns an error if the log lacks the records of a segment without a manifest.
func (p *Partition) checkManifests() error {
	view := catalog.View{Pieces: p.pieces}
	for _, o := range p.skipped {
		if o.Uploaded || o.RecordsKey() == "" || int64(o.Start) < p.Start || o.Start < p.deletedBefore || view.Has(o.Start) {
			continue
		}
		fix := "recover the manifest, and run the command again"
		if int64(o.Start) >= p.End {
			fix = "new records get their offsets, so recover the manifest before the restore. If the copy was interrupted, there is none: save the object, and move it out of the store"
		}
		return admin.PartitionError(p.id.TopicPartition, fmt.Errorf("the records from offset %d on are left out, because %s has no manifest; %s", o.Start, o.RecordsKey(), fix))
	}
	return nil
}
