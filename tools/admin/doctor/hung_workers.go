package doctor

import (
	"fmt"
	"time"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/tools/human"
)

// hungWorkers reports a share group whose members have let their locks expire, and have not answered since.
func (r *Report) hungWorkers(group string, partitions []extensions.ShareStats) {
	hung := map[string]bool{}
	var oldest string
	var oldestMs int64
	for _, s := range partitions {
		for member, ms := range s.Hung {
			hung[member] = true
			if ms > oldestMs {
				oldest, oldestMs = member, ms
			}
		}
	}
	if len(hung) == 0 {
		return
	}
	count := human.Count(len(hung), "member has let its locks expire", "members have let their locks expire")
	silent := (time.Duration(oldestMs) * time.Millisecond).Round(time.Second)
	r.add(WorkerHangs, "share group "+group, fmt.Sprintf("%s; %s has not answered for %v", count, oldest, silent),
		fmt.Sprintf("Find its host with 'gregor share describe %s', and restart it. If the jobs just take that long, allow more with 'gregor share create --job-timeout'", group))
}
