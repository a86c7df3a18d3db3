package doctor

import (
	"context"
	"fmt"
	"maps"
	"time"

	"github.com/gregorbroker/gregor/tools/human"
)

// withoutWorkersAge is the age from which a job of a queue without members is noted. A restart takes less.
const withoutWorkersAge = 20 * time.Second

// waitingJobs notes due jobs that no worker has begun for some time. Workers may be stopped or few on purpose.
func (r queueChecks) waitingJobs(ctx context.Context, brokers []*visit, b backlog, hasMembers bool, now time.Time) {
	waiting := maps.Clone(b.lags)
	for _, s := range r.partitions {
		if s.TopicID == b.topicID {
			waiting[s.Partition] -= s.Acquired + s.Claimed + s.Delayed + s.Blocked
		}
	}
	maps.DeleteFunc(waiting, func(_ int32, jobs int64) bool { return jobs <= 0 })
	if len(waiting) == 0 || b.isPaused {
		return
	}
	age, cause, fix := withoutWorkersAge, "it has no members", "Unless it was stopped on purpose, start its workers"
	if hasMembers {
		age, cause = behindAge, "its workers are behind"
		fix = fmt.Sprintf("If the lag in 'gregor share describe %s' grows, add workers, or make them faster",
			shellWordOr(r.group, "<the group>"))
	}
	countOld := func(own *Report, v *visit) (jobs int64) {
		ends := own.offsetsAt(ctx, v, b.topic, waiting, -1)
		for p, firstYoung := range own.offsetsAt(ctx, v, b.topic, waiting, now.Add(-age).UnixMilli()) {
			var young int64
			if firstYoung >= 0 {
				young = max(ends[p]-firstYoung, 0)
			}
			jobs += max(waiting[p]-young, 0)
		}
		return jobs
	}
	var old int64
	for _, jobs := range askEach(r.Report, holdersOf(b.topic, brokers), countOld) {
		old += jobs
	}
	if old > 0 {
		count := human.Count(int(old), "job has", "jobs have")
		r.warn("share group "+r.group, fmt.Sprintf("%s, and %s waited in %s for over %v", cause, count, b.topic, age), fix)
	}
}
