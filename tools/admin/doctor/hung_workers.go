package doctor

import (
	"fmt"

	"github.com/gregorbroker/gregor/tools/human"
)

// minExpiries is how often the locks of a partition must have expired for a finding. A worker that hangs causes one expiry.
const minExpiries = 3

// hungWorkers reports a share group whose members have let their locks expire, and have not answered since. If the locks
// keep expiring with Kafka's dispatch, it reports that instead, because a restart of the members would not help.
// A member with several jobs need not hang either: it answers only when all are done.
func (r queueChecks) hungWorkers() {
	hung := map[string]int64{} // the number of each member's jobs
	var oldest string
	var oldestMs, expiries int64
	for _, s := range r.partitions {
		expiries = max(expiries, s.Expiries)
		for member, ms := range s.Hung {
			hung[member] += s.HungJobs[member]
			if ms > oldestMs {
				oldest, oldestMs = member, ms
			}
		}
	}
	if expiries >= minExpiries {
		r.add(LocksExpire, "share group "+r.group,
			fmt.Sprintf("the locks of a partition have expired %d times, so jobs run again; "+
				"its members may be receiving whole batches", expiries),
			fmt.Sprintf("Run 'gregor share create %s TOPIC', so that a member gets at most max.poll.records, "+
				"and lower that until a poll is done within the lock. "+
				"If one job outlasts the lock, add --job-timeout", r.group))
		return
	}
	if len(hung) == 0 {
		return
	}
	count := human.Count(len(hung), "member has let its locks expire", "members have let their locks expire")
	problem := fmt.Sprintf("%s; %s has not answered for %v", count, oldest, wholeSeconds(oldestMs))
	fix := fmt.Sprintf("If it hangs, find its host with 'gregor share describe %s', and restart it. "+
		"If one job takes that long, allow more with 'gregor share create --job-timeout'", r.group)
	if jobs := hung[oldest]; jobs > 1 {
		r.add(LocksExpire, "share group "+r.group, fmt.Sprintf("%s, after it took %d jobs at once, so they run again", problem, jobs),
			"Lower max.poll.records until a poll is done within the lock; "+
				"a queue of 'gregor share create' respects that limit. "+fix)
		return
	}
	r.add(WorkerHangs, "share group "+r.group, problem, fix)
}
