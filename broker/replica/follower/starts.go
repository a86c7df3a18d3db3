package follower

import (
	"cmp"
	"slices"

	"github.com/gregorbroker/gregor/protocol/ids"
	"go.uber.org/zap"
)

// A leader confirms DeleteRecords when its followers report the new log start offset. Any of them may lead after a crash of
// all replicas, so a follower reports the offset only when it is saved. The save runs beside the fetches.

// savedStart is a log start offset that survives a crash.
type savedStart struct {
	fp    *fetchedPartition
	start ids.Offset
}

// noteStart queues the partition for the next save if its log start offset has risen.
func (f *fetcher) noteStart(fp *fetchedPartition) {
	if fp.start = min(fp.start, fp.at.LogStart); fp.at.LogStart == fp.start {
		return
	}
	if f.unsaved == nil {
		f.unsaved = map[*fetchedPartition]ids.Offset{}
	}
	f.unsaved[fp] = fp.at.LogStart
}

// saveStarts begins to save the queued offsets, unless a save is running. It calls done when the next request can report them.
func (f *fetcher) saveStarts(done func()) {
	if f.saving || len(f.unsaved) == 0 {
		return
	}
	var list []savedStart
	for fp, start := range f.unsaved {
		list = append(list, savedStart{fp, start})
	}
	slices.SortFunc(list, func(a, b savedStart) int {
		return cmp.Or(compareKeys(a.fp.key, b.fp.key), cmp.Compare(a.fp.Epoch, b.fp.Epoch))
	})
	f.saving, f.unsaved = true, nil
	f.m.Go(func() {
		partitions := make([]ids.TopicPartition, len(list))
		for i, s := range list {
			partitions[i] = s.fp.Partition.TP()
		}
		if err := f.m.SaveLogStarts(partitions); err != nil { // the directory has failed, so its replicas leave the ISR
			f.m.Log.Error("Cannot save log start offsets; deleted records may return after a crash", zap.Error(err))
		}
		f.mu.Lock()
		f.saved = list
		f.mu.Unlock()
		done()
	})
}

// applySavedStarts names the partitions whose save has ended in the next request.
func (f *fetcher) applySavedStarts() {
	if !f.saving {
		return
	}
	f.mu.Lock()
	saved := f.saved
	f.saved = nil
	f.mu.Unlock()
	if f.saving = saved == nil; f.saving {
		return
	}
	leaving := map[partitionKey]bool{}
	for _, key := range f.forgotten {
		leaving[key] = true
	}
	for _, s := range saved {
		fp := s.fp
		fp.start = min(s.start, fp.at.LogStart)
		// A partition that has left the session is named when it returns.
		if f.inSession[fp.key] == fp && !fp.Removed.Load() && !leaving[fp.key] {
			f.named[fp.key] = fp
		}
	}
}
