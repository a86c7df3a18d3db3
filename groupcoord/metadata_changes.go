package groupcoord

import (
	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// TopicsDeleted deletes the data that groups have stored for the given topics, such as committed
// offsets.
func (s *Service) TopicsDeleted(topics []DeletedTopic) {
	for _, p := range s.rt.Partitions() {
		s.rt.Do(p, "", func(sh *shard, _ int64) runtime.Outcome {
			var out []runtime.Record
			var deleted []ids.TopicID
			for _, t := range topics {
				if !t.Purged { // by then, another topic may have the name
					out = append(out, sh.offsets.TopicDeleted(t.Name, t.ID)...)
				}
				if !t.CanReturn {
					deleted = append(deleted, t.ID)
				}
			}
			out = append(out, sh.share.TopicsDeleted(deleted)...)
			return runtime.Outcome{Records: out, Split: true}
		}, func(error) {}) // a shard that is loading needs no call: it compares topic ids when offsets are fetched
	}
}

// TopicsChanged reports that topics were created, changed or deleted. The parameter `created` must be
// true if at least one of the topics is new.
func (s *Service) TopicsChanged(names []string, created bool) {
	for _, p := range s.rt.Partitions() {
		s.rt.Do(p, "", func(sh *shard, now int64) runtime.Outcome {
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
