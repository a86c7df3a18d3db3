package tier

import (
	"context"
	"errors"
	"time"

	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/broker/replica/authority"
	"github.com/gregorbroker/gregor/broker/replica/integrity"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/remote/catalog"
)

// task is the state of one tiered replica. mu guards it.
type task struct {
	replica   *replica.Partition
	id        catalog.Partition
	createdIn int64 // Manager.scans at that time
	shard     *shard
	view      *catalog.View // the last one of the shard's catalog

	role    role
	reads   reads
	wait    leaderWait
	copies  copies
	missing missingRecords

	verified ids.Offset // the store was seen to have the local records before it; see verify.go
	sweepAt  int64      // ms
	stats    PartitionStats

	// refresh never waits for the store or another broker, so that a failing store delays no follower.
	refresh, resume, copy, verify, expire, sweep job
}

// role is that of a leader or a follower in one leader epoch.
type role struct {
	epoch   ids.LeaderEpoch
	leads   bool
	ctx     context.Context // ends with the role; nil if there is none
	cancel  context.CancelFunc
	barrier int64 // of the shard; nothing is decided for the role before it is passed
}

// taskOf returns the task of a replica, which it creates if necessary. The caller holds mu.
func (m *Manager) taskOf(p *replica.Partition) *task {
	if t := m.tasks[p]; t != nil {
		return t
	}
	t := &task{replica: p, id: p.RemoteID(), createdIn: m.scans, role: role{epoch: ids.NoEpoch}}
	t.reads.outcome = outcome{activity: &m.health.read, partition: t.id.TopicPartition}
	t.refresh = newJob(&m.pools.followers, &m.health.copy, t.id, func() error { return m.refresh(t) })
	t.resume = newJob(&m.pools.resumes, &m.health.resume, t.id, m.asLeader(t, m.resume))
	t.copy = newJob(&m.pools.copies, &m.health.copy, t.id, m.asLeader(t, m.copyNext))
	t.verify = newJob(&m.pools.expiry, &m.health.verify, t.id, func() error { return m.verify(t) })
	t.expire = newJob(&m.pools.expiry, &m.health.delete, t.id, m.asLeader(t, m.expire))
	t.sweep = newJob(&m.pools.expiry, &m.health.sweep, t.id, m.asLeader(t, m.sweep))
	t.sweep.leastPause = m.orphanAge() / 100
	m.tasks[p] = t
	t.refresh.schedule()
	m.requestScan()
	return t
}

func (t *task) jobs() []*job {
	return []*job{&t.refresh, &t.resume, &t.copy, &t.verify, &t.expire, &t.sweep}
}

func (m *Manager) endTask(t *task) {
	t.role.end()
	for _, j := range t.jobs() {
		j.end()
	}
	if t.shard != nil {
		delete(t.shard.tasks, t)
	}
	t.reads.report(nil)
	t.reads.stopTimer()
	t.reads.wake()
	delete(m.tasks, t.replica)
}

func (r *role) end() {
	if r.ctx != nil {
		r.cancel()
		r.ctx = nil
	}
}

func (m *Manager) beginRole(t *task, epoch ids.LeaderEpoch, leads bool) {
	t.role.end()
	t.role = role{epoch: epoch, leads: leads, barrier: t.shard.askBarrier()}
	t.role.ctx, t.role.cancel = context.WithCancel(m.ctx)
	t.stats, t.verified = PartitionStats{}, 0
	t.missing.beginRole()
	if t.wait.epoch != epoch {
		t.wait.since = time.Time{}
	}
	t.sweepAt = m.nowMs() + m.orphanAge().Milliseconds()/24
	for _, j := range t.jobs() {
		j.reset()
	}
}

// situation is a replica at one moment, with all that a decision needs except the catalog's log.
type situation struct {
	*task
	catalog.Replica
	state        replica.TierState
	ctx          context.Context // ends with the role
	leader       bool
	awaitsRemote bool
	policy       catalog.Policy
	shard        *shard
	view         *catalog.View
	copied       ids.Offset
	replaced     *catalog.Segment // missingRecords.lost, if other segments have all its records
}

// log must be called and used with mu.
func (s *situation) log() *catalog.Log { return s.shard.catalog.Log(s.id.Key()) }

// observe returns nil if nothing may be decided for the replica now. An event will then schedule its refresh.
func (m *Manager) observe(t *task) (*situation, error) {
	s, err := m.observeUndated(t)
	if s == nil {
		return nil, err
	}
	for local := range s.view.NeededTimestamps(&s.Replica, s.copied, s.policy, m.nowMs()) {
		local.Timestamp, local.Arrival, err = s.state.SegmentTimes(local.Base)
		if errors.Is(err, partlog.ErrChanged) {
			return m.observe(t)
		}
		if err != nil { // the replica reports the failure of its disk
			return nil, errLater
		}
		local.Undated = false
	}
	return s, nil
}

// observeUndated is observe without the timestamps of the local segments.
func (m *Manager) observeUndated(t *task) (*situation, error) {
	if !m.started.Load() {
		return nil, nil
	}
	state, err := t.replica.TierState()
	if err != nil { // the replica reports the failure of its disk
		return nil, errLater
	}
	img := m.o.Image()
	topic := img.Topics.ByID(t.id.TopicID)
	if topic == nil {
		return nil, nil
	}
	v := m.topicConfig(img, topic.Name)
	s := &situation{task: t, state: state, Replica: replicaOf(&state), leader: state.Leads,
		awaitsRemote: state.Doubt != integrity.NoDoubt, policy: policyOf(v, m.o.Config())}
	s.policy.CountsFromArrival, s.policy.Held = state.CountsFromArrival, state.Held

	m.mu.Lock()
	defer m.mu.Unlock()
	if t.refresh.ended || !v.Bool(prop.RemoteStorageEnable) || state.Epoch < t.role.epoch {
		return nil, nil
	}
	if t.shard == nil {
		t.shard = m.metadata.shardOf(t.id.Key())
		if t.shard == nil {
			return nil, nil
		}
		t.shard.tasks[t] = struct{}{}
	}
	if t.role.ctx == nil || state.Epoch != t.role.epoch || state.Leads != t.role.leads {
		m.beginRole(t, state.Epoch, state.Leads)
	}
	if t.shard.reached < t.role.barrier || m.purger.isMarking(t.id.Key()) {
		return nil, nil
	}
	t.reads.readable = true
	t.reads.wake()
	s.ctx, s.shard = t.role.ctx, t.shard
	t.view = s.log().View(s.Epochs, t.view)
	s.view = t.view
	s.copied, s.replaced = t.missing.copiedEnd(s.log(), s.view, &s.Replica)
	return s, nil
}

// asLeader returns the function of a job that only a leader does. The end of the role is no failure.
func (m *Manager) asLeader(t *task, do func(*situation) error) func() error {
	return func() error {
		s, err := m.observe(t)
		if s == nil || !s.leader {
			return err
		}
		switch err := do(s); {
		case err == nil || s.ctx.Err() != nil || t.replica.May(authority.Lead, s.Epoch) != nil:
			return nil
		case errors.Is(err, errLocal) && errors.Is(err, replica.ErrNotLeader): // the broker is cut off or steps down
			return errLater
		default:
			return err
		}
	}
}

// refresh tells a replica what is copied, and schedules the jobs that a leader has to do.
func (m *Manager) refresh(t *task) error {
	s, err := m.observe(t)
	if err != nil {
		return err
	}
	if s == nil || s.awaitsRemote {
		return m.refreshWaiting(t, s)
	}
	if s.leader && s.LastStable < s.copied && s.copied > s.LogStart { // the leader may have served before it knew the copies
		if _, err := t.replica.ContinueRemote(s.Epoch, partlog.RemotePart{End: s.copied}); err != nil {
			return errLater
		}
	}
	t.replica.SetCopied(&s.state, s.copied, m.deletableEnd(s))
	now, stats := m.nowMs(), PartitionStats{RemoteLog: extensions.RemoteLog{Loaded: true, Leader: s.leader, CopiedEnd: int64(s.copied)}}
	stats.Segments, stats.Bytes = s.view.Size(s.LogStart)
	if !s.leader {
		s.state.ReportHeld(0) // the leader applies the total retention
		m.mu.Lock()
		defer m.mu.Unlock()
		t.stats = stats
		return nil
	}
	s.state.ReportHeld(s.view.HeldBytes(&s.Replica, s.policy, now))
	if isShorter(m.topicConfig(m.o.Image(), ids.RemoteMetadataTopic).Long(prop.RetentionMs), s.policy.RetentionMs) {
		stats.Error = "the records of " + ids.RemoteMetadataTopic + " expire before the segments that they name: " +
			"set its retention.ms to -1"
	}
	backlog, expires := s.Backlog(s.copied, s.policy, now), s.view.Retain(&s.Replica, s.policy, now) > s.LogStart
	stats.CopyLagSegments, stats.CopyLagBytes, stats.oldestUncopied = backlog.Segments, backlog.Bytes, backlog.Oldest.Timestamp

	m.mu.Lock()
	defer m.mu.Unlock()
	for _, e := range s.garbage() {
		stats.DeleteLagSegments, stats.DeleteLagBytes = stats.DeleteLagSegments+1, stats.DeleteLagBytes+e.Size
	}
	stats.Records, stats.HiddenSegments = s.log().Len(), t.missing.hidden
	first := s.log().FirstKept(&s.Replica)
	stats.MissingOffsets = s.view.Missing(first, s.LocalStart)
	if t.missing.gapChecked { // otherwise the log start may only be stale
		stats.MissingOffsets += int64(first - s.LogStart)
	}
	t.stats = stats
	m.store.needsMark()
	if backlog.Due {
		t.copy.schedule()
	}
	if expires || stats.DeleteLagSegments > 0 || s.unwitnessed() != nil {
		t.expire.schedule()
	}
	storeAnswers := t.resume.err == nil && !t.resume.running
	if now >= t.sweepAt || t.missing.needsSweep(storeAnswers, first > s.LogStart) {
		t.sweep.schedule()
	}
	return nil
}

// deletableEnd returns the offset before which local segments may be deleted. A store that is wrong may be one that was emptied.
func (m *Manager) deletableEnd(s *situation) ids.Offset {
	due := min(s.copied, s.LocallyExpired(m.nowMs()))
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.store.err != nil {
		return min(s.copied, s.LocalStart)
	}
	s.verified = min(s.verified, due)
	if due > max(s.verified, s.LocalStart) || s.state.LacksTransactions {
		s.verify.schedule()
	}
	return s.verified
}
