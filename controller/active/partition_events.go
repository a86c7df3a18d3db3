package active

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"github.com/gregorbroker/gregor/controller/decide"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// partitionEvents collects the changes that cost records or redundancy. Each field becomes one log line.
type partitionEvents struct {
	unclean, leaderless, shrunk, disqualified affected
	// recovered are the partitions whose unclean recovery has compared the logs of all replicas.
	recovered affected
	// synced are the partitions whose new leader has crashed, but is known to have all committed records.
	synced affected
	// unreplicated are the partitions whose only replica has failed. Their owner has accepted this, so it is no error.
	unreplicated affected
	// stopped are the partitions that lost a replica or their leader because a broker was stopped on purpose.
	stopped affected
}

// affected summarizes the partitions that had the same event, and the brokers that caused it.
type affected struct {
	count   int
	names   []string // of the first maxNames partitions
	brokers []ids.NodeID
}

const maxNames = 10

func (a *affected) add(tp ids.TopicPartition, broker ids.NodeID) {
	if a.count++; len(a.names) < maxNames {
		a.names = append(a.names, tp.String())
	}
	if !slices.Contains(a.brokers, broker) {
		a.brokers = append(a.brokers, broker)
	}
}

// observe records the events in one batch of a decision, and schedules the elections that they allow.
func (c *core) observe(d *decide.Decision, topics *image.TopicsDelta, now int64) {
	c.env(now).ObservePartitions(d, topics)
	if topics == nil {
		return
	}
	for _, t := range topics.Changed {
		for _, p := range t.Partitions {
			if p.Old == nil {
				continue
			}
			c.observePartition(d, t.New, p)
			if decide.MayCompleteReassignment(p.New) {
				c.tasks[reassignTask].due = now
			}
			first := p.New.Preferred()
			if p.New.Leader != first && slices.Contains(p.New.ISR, first) && (!slices.Contains(p.Old.ISR, first) || d.Rebalances) {
				c.balanceSoon(now)
			}
		}
	}
}

func (c *core) observePartition(d *decide.Decision, t *image.Topic, p image.PartitionChange) {
	tp, was, is := ids.TopicPartition{Topic: t.Name, Partition: p.Index}, p.Old, p.New
	_, byLeader := d.Reply.(*kmsg.AlterPartitionResponse) // the leader logs the changes that it asks for
	left := firstOf(was.ISR, func(id ids.NodeID) bool { return is.Has(id) && !slices.Contains(is.ISR, id) })
	lostLeader := was.HasLeader() && !is.HasLeader()
	if lostLeader {
		left = was.Leader
	}
	switch {
	case isUncleanElection(was, is) && !was.HasLeader() && c.sessions.HasAllLogEnds(t.ID, p.Index, was):
		c.events.recovered.add(tp, is.Leader)
	case isUncleanElection(was, is):
		c.events.unclean.add(tp, is.Leader)
	case electsCrashedReplica(was, is):
		c.events.synced.add(tp, is.Leader)
	case left == ids.NoNode || byLeader && !lostLeader:
		lost := func(id ids.NodeID) bool { return is.Has(id) && !is.IsEligible(id) && !slices.Contains(is.ISR, id) }
		if id := firstOf(was.ELR, lost); id != ids.NoNode && len(is.ISR) <= len(was.ISR) && d.Session != nil {
			c.events.disqualified.add(tp, id)
		}
	case d.Orderly:
		c.events.stopped.add(tp, left)
	case !was.HasLeader():
		c.events.disqualified.add(tp, left)
	case lostLeader && len(is.Replicas) == 1:
		c.metrics.leadersLost++
		c.events.unreplicated.add(tp, left)
	case lostLeader:
		c.metrics.leadersLost++
		c.events.leaderless.add(tp, left)
	default:
		c.metrics.isrShrinks++
		c.events.shrunk.add(tp, left)
	}
}

// firstOf returns the first broker for which f is true, or NoNode.
func firstOf(brokers []ids.NodeID, f func(ids.NodeID) bool) ids.NodeID {
	if i := slices.IndexFunc(brokers, f); i >= 0 {
		return brokers[i]
	}
	return ids.NoNode
}

// isUncleanElection reports whether a change elects a leader that may lack committed records.
func isUncleanElection(was, is *image.Partition) bool {
	if len(was.ISR)+len(was.ELR)+len(was.LastKnownELR) == 0 && !is.Recovering { // the first leader of an undeleted topic
		return false
	}
	return is.HasLeader() && is.Leader != was.Leader && is.Recovering && !was.IsComplete(is.Leader)
}

// electsCrashedReplica reports whether a partition that has lost its leader gets one from outside the ELR.
func electsCrashedReplica(was, is *image.Partition) bool {
	return len(was.LastKnownELR) > 0 && is.HasLeader() && !was.IsEligible(is.Leader)
}

// logEvents writes one line for each kind of event since the previous call.
func (c *core) logEvents() {
	e := c.events
	c.events = partitionEvents{}
	c.logAffected(zap.InfoLevel, "Replicas left the ISR, because their broker is shutting down", e.stopped)
	c.logAffected(zap.WarnLevel, "Replicas left the ISR, because their broker or log directory has failed", e.shrunk)
	c.logAffected(zap.ErrorLevel, "Partitions have no leader, because their last in-sync replica has failed; start its broker or repair its log directory", e.leaderless)
	c.logAffected(zap.WarnLevel, "Partitions have no leader, because their only replica has failed; start its broker or repair its log directory", e.unreplicated)
	c.logAffected(zap.WarnLevel, "Replicas are no longer eligible as leaders, because they may have lost records", e.disqualified)
	c.logAffected(zap.InfoLevel, "Partitions have leaders again: the logs of all replicas were compared, "+
		"and the replicas with the longest logs were elected", e.recovered)
	c.logAffected(zap.InfoLevel, "Partitions have leaders again: their replicas had synced all committed records before the crash", e.synced)
	c.logAffected(zap.WarnLevel, "Unclean election: not all logs could be compared, so the new leaders may be missing acknowledged records", e.unclean)
}

func (c *core) logAffected(level zapcore.Level, text string, a affected) {
	if a.count > 0 {
		slices.Sort(a.brokers)
		c.log.Log(level, text, zap.Any("brokers", a.brokers), zap.Int("count", a.count), zap.Strings("partitions", a.names))
	}
}
