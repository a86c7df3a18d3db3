package doctor

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/tools/admin/group"
	"github.com/gregorbroker/gregor/tools/admin/share"
	"github.com/gregorbroker/gregor/tools/human"
)

// maxLetterWait is the longest time for which dead letters may wait without an error. A longer time is reported.
const maxLetterWait = 5 * time.Second

// maxStill is the longest time for which a share partition may have begun records without finishing one.
const maxStill = 15 * time.Minute

// queues has the checks of share groups. A broker knows the groups that it coordinates, and the records of the partitions that
// it leads, so each broker is asked twice. Nothing is reported about groups and topics that the client may not describe.
func (e *examination) queues(ctx context.Context) {
	var groups []string
	var backlogs []backlog
	type coordinated struct {
		groups   []string
		states   map[string]string
		backlogs []backlog
	}
	byCoordinator := askEach(e.Report, e.answering, func(r *Report, v *visit) (own coordinated) {
		states, err := group.OfType(ctx, v, "share")
		r.answered("dead letters", err)
		own.groups, own.states = slices.Sorted(maps.Keys(states)), states
		for part := range slices.Chunk(own.groups, share.GroupsPerRequest) {
			own.backlogs = append(own.backlogs, r.backlogs(ctx, v, part)...)
		}
		return own
	})
	states := map[string]string{}
	for _, own := range byCoordinator {
		maps.Copy(states, own.states)
		groups = append(groups, own.groups...)
		backlogs = append(backlogs, own.backlogs...)
	}
	if len(groups) == 0 {
		return
	}
	byLeader := askEach(e.Report, e.answering, func(r *Report, v *visit) []extensions.ShareStats {
		stats, err := share.AskStats(ctx, v, groups)
		r.answered("dead letters", err)
		return stats
	})
	byGroup := map[string][]extensions.ShareStats{}
	for _, s := range slices.Concat(byLeader...) {
		byGroup[s.Group] = append(byGroup[s.Group], s)
	}
	isPaused := e.pausedQueues(backlogs)
	for _, group := range slices.Sorted(maps.Keys(byGroup)) {
		checks := queueChecks{e.Report, group, byGroup[group]}
		if !isPaused[group] {
			checks.failingJobs()
		}
		checks.deadLetters()
		checks.standstill()
		checks.hungWorkers()
	}
	backlogs = slices.DeleteFunc(backlogs, func(b backlog) bool { return e.mirrored[b.topic] }) // their members work at the source
	e.queueDefaults(ctx, backlogs)
	e.failedJobs(ctx, backlogs)
	for _, b := range backlogs {
		queueChecks{e.Report, b.group, byGroup[b.group]}.waitingJobs(ctx, e.answering, b, states[b.group] != "Empty", e.now)
	}
	e.expiringJobs(ctx, e.answering, backlogs, byGroup, e.now)
}

// pausedQueues notes the paused share groups, and returns them.
func (r *Report) pausedQueues(backlogs []backlog) map[string]bool {
	isPaused := map[string]bool{}
	for _, b := range backlogs {
		if b.isPaused && !isPaused[b.group] {
			isPaused[b.group] = true
			r.note("share group "+b.group, "it is paused, so its workers get no jobs",
				fmt.Sprintf("When they can work again, run 'gregor share resume %s'", shellWordOr(b.group, "GROUP")))
		}
	}
	return isPaused
}

// queueChecks judge what the leaders report about the partitions of one share group.
type queueChecks struct {
	*Report
	group      string
	partitions []extensions.ShareStats
}

// failingJobs reports a share group in which most jobs fail, and fail again.
func (r queueChecks) failingJobs() {
	var jobs int64
	for _, s := range r.partitions {
		jobs += s.FailingJobs
	}
	if jobs >= extensions.MinFailingJobs {
		r.add(JobsKeepFailing, "share group "+r.group, fmt.Sprintf("most of its jobs keep failing (at least %d so far), and are given up at the delivery limit", jobs),
			fmt.Sprintf("Run 'gregor share pause %s', and find the cause in the workers' logs", shellWordOr(r.group, "GROUP")))
	}
}

// deadLetters reports a share group whose dead letters cannot be written.
func (r queueChecks) deadLetters() {
	var letters, waitedMs int64
	var cause string
	for _, s := range r.partitions {
		if s.WaitingDeadLetters > 0 && (s.DeadLetterError != "" || s.DeadLetterWaitMs > maxLetterWait.Milliseconds()) {
			letters, waitedMs, cause = letters+s.WaitingDeadLetters, max(waitedMs, s.DeadLetterWaitMs), cmp.Or(cause, s.DeadLetterError)
		}
	}
	if letters > 0 {
		waited := (time.Duration(waitedMs) * time.Millisecond).Round(time.Second)
		r.add(DeadLettersWait, "share group "+r.group, fmt.Sprintf("%s, for %v now (%s)",
			human.Count(int(letters), "dead letter waits", "dead letters wait"), waited,
			cmp.Or(cause, "the dead-letter topic does not respond")),
			"Make the group's dead-letter topic writable, or name another one; the brokers then write them")
	}
}

// standstill reports a share group with stopped jobs, or with a partition that finishes none.
func (r queueChecks) standstill() {
	var stopped int64
	var still time.Duration
	for _, s := range r.partitions {
		stopped += s.Stopped
		if s.StillMs > s.JobTimeoutMs {
			still = max(still, time.Duration(s.StillMs)*time.Millisecond)
		}
	}
	fix := fmt.Sprintf("Find the job with 'gregor share jobs %s', then use 'gregor share retry' or 'gregor share skip'", r.group)
	if stopped > 0 {
		r.add(QueueStandsStill, "share group "+r.group, human.Count(int(stopped), "job at the delivery limit blocks its key", "jobs at the delivery limit block their keys"), fix)
	} else if slices.ContainsFunc(r.partitions, func(s extensions.ShareStats) bool { return s.ScheduleFull }) {
		r.add(QueueStandsStill, "share group "+r.group, "a partition has reached its limit of waiting jobs, so later jobs wait even if they are due",
			"Spread the scheduled jobs over more partitions, or send those for the far future to a topic of their own. The limit is highest without an order or a delay, and when all brokers are upgraded")
	} else if still > maxStill {
		r.add(QueueStandsStill, "share group "+r.group, fmt.Sprintf("a partition has jobs in progress, "+
			"but none has finished for %v", still.Round(time.Minute)), fix)
	}
}
