package doctor

import (
	"context"
	"fmt"

	"github.com/gregorbroker/gregor/protocol/extensions"
)

// queuesBeyondTheLog reports share groups that have passed offsets which the log does not have. The log ends are read
// after the stats, so a growing log causes no finding.
func (r *Report) queuesBeyondTheLog(ctx context.Context, brokers []*visit, backlogs []backlog, stats map[string][]extensions.ShareStats) {
	for _, b := range backlogs {
		passed := map[int32]int64{}
		for _, s := range stats[b.group] {
			if s.TopicID == b.topicID && s.End > 0 {
				passed[s.Partition] = int64(s.End)
			}
		}
		if len(passed) == 0 {
			continue
		}
		var ahead int64
		askEnds := func(r *Report, v *visit) map[int32]int64 { return r.offsetsAt(ctx, v, b.topic, passed, -1) }
		for _, ends := range askEach(r, holdersOf(b.topic, brokers), askEnds) {
			for p, end := range ends {
				ahead += max(0, passed[p]-end)
			}
		}
		if ahead > 0 {
			r.add(QueueStandsStill, "share group "+b.group, fmt.Sprintf("it is ahead of the end of %s, as after an unclean election, and will skip up to %d new jobs", b.topic, ahead),
				fmt.Sprintf("Stop the members, and run 'gregor share reset %s --to TIME' with a time before the first skipped or waiting job", b.group))
		}
	}
}
