package groupcoord

import (
	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// TopicsDeleted deletes or keeps the data that groups have stored for the given topics, such as committed
// offsets. SettleKeptOffsets must follow.
func (s *Service) TopicsDeleted(topics []DeletedTopic) {
	for _, p := range s.rt.Partitions() {
		s.rt.Do(p, "", func(sh *shard, _ int64) runtime.Outcome {
			var out []runtime.Record
			var deleted []ids.TopicID
			for _, t := range topics {
				if t.CanReturn {
					out = append(out, sh.offsets.Keep(t.Name, t.ID, true)...)
					continue
				}
				if !t.Purged { // by then, another topic may have the name
					out = append(out, sh.offsets.TopicDeleted(t.Name, t.ID)...)
				}
				deleted = append(deleted, t.ID)
			}
			out = append(out, sh.share.TopicsDeleted(deleted)...)
			return sh.keeper.retrying(runtime.Outcome{Records: out})
		}, func(error) {}) // a shard that is loading needs no call: it compares topic ids after the load, and when offsets are fetched
	}
}

// SettleKeptOffsets must be called for the topics that were deleted, have returned, or were purged.
func (s *Service) SettleKeptOffsets(topics []ids.TopicID) {
	for _, p := range s.rt.Partitions() {
		s.rt.Do(p, "", func(sh *shard, now int64) runtime.Outcome {
			return sh.keeper.settle(topics, now)
		}, func(error) {}) // a shard that is loading needs no call: it settles all topics after the load
	}
}

// TopicsChanged reports that topics were created, changed or deleted. The parameter `created` must be
// true if at least one of the topics is new.
func (s *Service) TopicsChanged(names []string, created bool) {
	for _, p := range s.rt.Partitions() {
		s.rt.Do(p, "", func(sh *shard, now int64) runtime.Outcome {
			sh.newPartitions.topicsChanged(names, created)
			for _, k := range sh.modernKinds {
				k.TopicsChanged(names, created, sh.context(now))
			}
			return runtime.Outcome{}
		}, func(error) {}) // a shard that is loading needs no call: it examines all topics after the load
	}
}

// SettingsChanged reports that settings of groups have changed.
func (s *Service) SettingsChanged() {
	for _, p := range s.rt.Partitions() {
		s.rt.Do(p, "", func(sh *shard, now int64) runtime.Outcome {
			for _, k := range sh.modernKinds {
				k.SettingsChanged(now)
			}
			return runtime.Outcome{}
		}, func(error) {}) // a shard that is loading needs no call: it reads the settings after the load
	}
}

// OwnSettingsChanged reports a group whose own settings have changed, which may have made it a queue.
func (s *Service) OwnSettingsChanged(group string) {
	s.rt.Do(s.PartitionOf(group), group, func(sh *shard, now int64) runtime.Outcome {
		if sh.share.QueueChanged(group, now) {
			sh.newPartitions.markStale(group)
		}
		return runtime.Outcome{}
	}, func(error) {}) // a shard that is loading needs no call: it reads the settings after the load
}
