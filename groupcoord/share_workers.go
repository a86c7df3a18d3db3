package groupcoord

import (
	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/gregorbroker/gregor/protocol/extensions"
)

// ShareWorkers handles what the leader of share partitions reports about a group's members. It replies with those of the
// busy ones that are not in the group, or with none if this broker does not coordinate the group.
func (s *Service) ShareWorkers(w *extensions.Workers, reply func(gone []string)) {
	s.do(w.Group, func(sh *shard, now int64) runtime.Outcome {
		sh.share.Lend(w, sh.context(now))
		gone := sh.share.Get(w.Group).Gone(w.Busy)
		return runtime.Outcome{Done: func(_ int64, err error) {
			if err != nil {
				gone = nil
			}
			reply(gone)
		}}
	}, func(error) { reply(nil) })
}
