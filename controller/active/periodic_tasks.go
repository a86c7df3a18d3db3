package active

import (
	"errors"
	"slices"

	"github.com/gregorbroker/gregor/controller/decide"
	"github.com/gregorbroker/gregor/controller/raftio"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/security/principal"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"
)

// tick runs all tasks that are due. It returns the time of the next call in ms. If no task is
// scheduled, this time is noDeadline.
func (c *core) tick(now int64) (next int64) {
	c.maybeSnapshot(now)
	next = c.snapshotDue()
	if c.epoch == notLeading {
		return next
	}
	next = min(next, c.fenceExpired(now))
	next = min(next, c.retryPostponed(now))
	next = min(next, c.expire(now))
	next = min(next, c.runTasks(now))
	if next > now { // otherwise a task continues at once, and its partitions belong into the same line
		c.logEvents()
	}
	return min(next, c.noOp(now))
}

// commitGrace is the time in ms for which sessions go on expiring while a batch is not committed. After that this controller may be
// the one that is cut off, and short sessions would all end before check-quorum ends its epoch.
const commitGrace = 1000

// fenceExpired fences the brokers whose session has expired. It fences them one after another, because
// each decision depends on the leaders that the previous decision elected.
func (c *core) fenceExpired(now int64) (next int64) {
	until := now
	if len(c.queue) > 0 {
		until = min(now, c.queue[0].at+commitGrace)
	}
	expired, next := c.sessions.Expired(c.pending, until)
	if next <= now {
		next = noDeadline // the commit wakes the loop
	}
	if c.resignIfSlow(len(expired) > 0, now) {
		return noDeadline
	}
	for _, id := range expired {
		c.metrics.heartbeats++
		c.log.Warn("Fencing a broker, because its session has expired", zap.Int32("broker", int32(id)))
		c.request(func(e *decide.Env) (decide.Decision, error) { return decide.Fence(e, id), nil }, ignore, now)
	}
	return next
}

// fenceEndedProcess fences a broker without waiting for its session to expire.
func (c *core) fenceEndedProcess(id ids.NodeID, epoch, now int64) {
	if c.epoch == notLeading {
		return
	}
	if b := c.pending.Cluster.Broker(id); b != nil && b.Epoch == epoch && !b.Fenced {
		c.log.Warn("Fencing a broker, because its process has exited", zap.Int32("broker", int32(id)),
			zap.Int64("epoch", epoch))
	}
	c.request(func(e *decide.Env) (decide.Decision, error) { return decide.FenceEndedProcess(e, id, epoch), nil }, ignore, now)
}

func ignore(kmsg.Response, error) {}

// periodicTask is a decision that the active controller repeats without a request.
type periodicTask struct {
	name   string
	every  int64 // interval in ms; 0 = no interval, so each run is scheduled separately
	decide func(*decide.Env) (d decide.Decision, more bool)
	due    int64 // time of the next run in ms, or noDeadline
	// awaitsLeaders is set if the latest run has left out elections that wait for their leaders.
	awaitsLeaders bool
}

// The periodic tasks, in the order in which they run when several are due.
const (
	reassignTask = iota
	balanceTask
	electTask
	expireTokensTask
	purgeTask
	groupsTask
	rulesTask
	holdsTask
	periodicTaskCount
)

// periodicTasks holds the periodic tasks of the active controller.
type periodicTasks [periodicTaskCount]periodicTask

// scheduleTasks schedules the periodic tasks of a new active controller. The election for
// partitions without a leader runs at once, because the previous controller may have failed
// before it elected all leaders.
func (c *core) scheduleTasks(now int64) {
	c.tasks[reassignTask] = periodicTask{name: "complete-reassignments", decide: decide.CompleteReassignments, due: now}
	c.tasks[balanceTask] = periodicTask{name: "balance-leaders", every: c.o.BalanceInterval.Milliseconds(), decide: decide.BalanceLeaders}
	c.tasks[balanceTask].schedule(now)
	c.balanceSoon(now)
	c.tasks[electTask] = periodicTask{name: "elect-leaders", every: c.o.ElectionInterval.Milliseconds(), decide: c.electLeaderless, due: now}
	c.tasks[expireTokensTask] = periodicTask{name: "expire-tokens", every: c.o.TokenCheckInterval.Milliseconds(), decide: decide.RemoveExpiredTokens}
	c.tasks[expireTokensTask].schedule(now)
	c.tasks[purgeTask] = periodicTask{name: "purge-deleted-topics", decide: c.purgeDeletedTopics, due: noDeadline}
	if len(c.pending.DeletedIDs()) > 0 {
		c.tasks[purgeTask].due = now
	}
	c.tasks[groupsTask] = periodicTask{name: "update-groups-feature", decide: c.updateGroupsFeature, due: noDeadline}
	c.checkGroupsSoon(now)
	c.tasks[rulesTask] = periodicTask{name: "warn-of-ignored-rules", every: warningInterval, decide: decide.WarnOfIgnoredRules}
	c.tasks[rulesTask].schedule(now)
	c.tasks[holdsTask] = periodicTask{name: "update-holds", every: holdsInterval, decide: decide.UpdateHolds}
	c.tasks[holdsTask].schedule(now)
}

// holdsInterval is the time in ms between two runs of decide.UpdateHolds.
const holdsInterval = 60_000

// checkGroupsSoon schedules updateGroupsFeature, if ACLs name groups or have named them.
func (c *core) checkGroupsSoon(now int64) {
	if c.pending.ACLs.HasPrincipalType(principal.Group) || c.pending.Features.GroupsClaim() != "" {
		c.tasks[groupsTask].due = now
	}
}

// warningInterval is the time in ms between two warnings about a node that ignores the ACLs of groups, or topic rules.
const warningInterval = 60_000

func (c *core) updateGroupsFeature(e *decide.Env) (decide.Decision, bool) {
	d := decide.UpdateGroupsFeature(e)
	c.tasks[groupsTask].every = 0
	if d.Warning != "" {
		c.tasks[groupsTask].every = warningInterval
	}
	return d, false
}

// The time in ms between two looks at the deleted topics. The upper limit is for a system clock that jumps.
const minPurgeInterval, maxPurgeInterval = 1000, 60_000

func (c *core) purgeDeletedTopics(e *decide.Env) (decide.Decision, bool) {
	d, wait := decide.PurgeDeletedTopics(e)
	c.tasks[purgeTask].every = 0
	if wait > 0 || len(d.Records) > 0 {
		c.tasks[purgeTask].every = min(max(wait, minPurgeInterval), maxPurgeInterval)
	}
	return d, false
}

// balanceDelay is the time in ms after which a preferred replica that has joined the ISR becomes the
// leader. One election then serves all replicas that a returning broker brings in sync meanwhile.
const balanceDelay = 2000

// balanceSoon moves the next balancing of leaders forward, unless balancing is disabled.
func (c *core) balanceSoon(now int64) {
	if x := &c.tasks[balanceTask]; x.every > 0 {
		x.due = min(x.due, now+balanceDelay)
	}
}

// recoveryInterval is the time in ms between two elections while an unclean recovery waits.
const recoveryInterval = 1000

// electLeaderless elects leaders, and logs for which brokers the remaining partitions wait.
func (c *core) electLeaderless(e *decide.Env) (d decide.Decision, more bool) {
	if d, more = decide.ElectLeaderless(e); more {
		return d, more
	}
	w := d.Waiting
	if slices.ContainsFunc(w.Brokers, func(id ids.NodeID) bool { return !slices.Contains(c.waiting.Brokers, id) }) {
		c.log.Warn("Partitions have no leader until the logs of their replicas are compared: these brokers are down, or "+
			"are still loading their logs. Start them, or accept a loss of records with an unclean election. "+
			"If one already runs Apache Kafka, which cannot report its logs, restart it with gregor",
			zap.Any("brokers", w.Brokers), zap.Int("count", w.Partitions), zap.Stringer("first", w.First))
	}
	c.waiting = w
	return d, false
}

// schedule sets the time of the next run: one interval after the current time.
func (x *periodicTask) schedule(now int64) {
	x.due = noDeadline
	if x.every > 0 {
		x.due = now + x.every
	}
}

// runTasks runs the tasks that are due and returns the time of the next run. If a task has not
// finished its work, it is due again at once. Waiting requests are handled before the task continues.
func (c *core) runTasks(now int64) (next int64) {
	for i := range c.tasks {
		x := &c.tasks[i]
		if x.due > now {
			continue
		}
		more, retryAt := false, int64(0)
		c.request(func(e *decide.Env) (d decide.Decision, _ error) {
			d, more = x.decide(e)
			retryAt = d.RetryAt
			c.log.Debug("Ran a periodic task", zap.String("task", x.name), zap.Int("records", len(d.Records)))
			return d, nil
		}, ignore, now)
		x.schedule(now)
		if x.awaitsLeaders = retryAt > 0; x.awaitsLeaders {
			x.due = min(x.due, retryAt)
		}
		if more {
			x.due = now
		}
	}
	if c.waiting.Partitions > 0 {
		c.tasks[electTask].due = min(c.tasks[electTask].due, now+recoveryInterval)
	}
	next = noDeadline
	for _, x := range c.tasks {
		next = min(next, x.due)
	}
	return next
}

// noOp appends a NoOp record when nothing was appended for some time (KIP-835). From this record,
// followers know that the connection still works. Without followers, it appends nothing, so that a
// single node does not write to its disk while it is idle.
func (c *core) noOp(now int64) (next int64) {
	idle := c.o.MaxIdle.Milliseconds()
	if idle <= 0 || c.hasNoFollower(now) {
		return noDeadline
	}
	if due := c.lastAppend + idle; now < due {
		return due
	}
	d := decide.Decision{Records: []records.Versioned{{Record: &records.NoOpRecord{}}}, Atomic: true}
	if err := c.append(&d, now); err != nil {
		c.lastAppend = now // the append failed because this node is no longer the leader; leaderChanged will be called soon
		c.isDeposed = errors.Is(err, raftio.ErrNotLeader) || errors.Is(err, raftio.ErrClosed)
	}
	return c.lastAppend + idle
}

// followerTimeout is the time in ms after which a node that has stopped fetching no longer counts as a
// follower.
const followerTimeout = 60_000

// hasNoFollower returns true if no other node reads the log.
func (c *core) hasNoFollower(now int64) bool {
	voters, _ := c.quorum.State()
	return len(voters) <= 1 && (c.followerFetch == 0 || now-c.followerFetch > followerTimeout)
}
