package tier

import (
	"context"
	"errors"
	"time"

	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/remote/catalog"
)

// task is the state of one tiered replica.
type task struct {
	replica   *replica.Partition
	id        catalog.Partition
	createdIn int64 // Manager.scans at that time
	shard     *shard

	// The role lasts for one leader epoch.
	epoch   ids.LeaderEpoch
	leads   bool
	ctx     context.Context // ends with the role; nil if there is none
	cancel  context.CancelFunc
	barrier int64 // of the shard; nothing is decided for the role before it is passed

	// readable says that the first barrier was passed. Reads need no later one, because the replica deletes local
	// segments only after this shard has shown their copies.
	readable bool
	loaded   chan struct{} // closed when readable is set; nil if nobody waits
	wakes    []func()      // of reads that wait for readable
	view     *catalog.View
	reads    outcome
	// forgetRead ends the failure in `reads`; nil before the first one.
	forgetRead *time.Timer

	checksMissing bool // see reportIfKept

	// See resume.go.
	waitsIn     ids.LeaderEpoch
	waitsSince  time.Time  // zero if the leader serves
	short       bool       // the store was seen to end after the log
	uncompared  bool       // the leader serves, but the store may have segments that it lacks; the next sweep is due
	setAsideEnd ids.Offset // keeps a repeated job from copying the log again
	adopted     bool       // this broker has written records that the catalog had lost

	// See verify.go.
	verified ids.Offset       // the store was seen to have the local records before it
	lost     *catalog.Segment // is finished, and lacks an object

	// refresh never waits for the store or another broker, so that a failing store delays no follower.
	refresh, resume, copy, verify, expire, sweep job

	failed     map[ids.UUID]bool // copies that this broker has given up, until they are deleted
	lastCopy   time.Time         // when the last one began
	progressAt int64             // of the present copy, in ms; 0 if there is none
	sweepAt    int64             // ms
	gapChecked bool              // see sweep
	sawDamage  bool              // in the last copy; only that job uses it
	hidden     int               // see PartitionStats.HiddenSegments
	stats      PartitionStats
}

// taskOf returns the task of a replica, which it creates if necessary. The caller holds mu.
func (m *Manager) taskOf(p *replica.Partition) *task {
	if t := m.tasks[p]; t != nil {
		return t
	}
	t := &task{replica: p, id: p.RemoteID(), createdIn: m.scans, epoch: ids.NoEpoch}
	t.reads = outcome{activity: &m.health.read, partition: t.id.TopicPartition}
	t.refresh = newJob(&m.followers, &m.health.copy, t.id, func() error { return m.refresh(t) })
	t.resume = newJob(&m.resumes, &m.health.resume, t.id, m.asLeader(t, m.resume))
	t.copy = newJob(&m.copies, &m.health.copy, t.id, m.asLeader(t, m.copyNext))
	t.verify = newJob(&m.expiry, &m.health.verify, t.id, func() error { return m.verify(t) })
	t.expire = newJob(&m.expiry, &m.health.delete, t.id, m.asLeader(t, m.expire))
	t.sweep = newJob(&m.expiry, &m.health.sweep, t.id, m.asLeader(t, m.sweep))
	t.sweep.leastPause = m.orphanAge() / 100
	m.tasks[p] = t
	m.schedule(&t.refresh)
	m.requestScan()
	return t
}

func (t *task) jobs() []*job {
	return []*job{&t.refresh, &t.resume, &t.copy, &t.verify, &t.expire, &t.sweep}
}

func (m *Manager) endTask(t *task) {
	t.endRole()
	for _, j := range t.jobs() {
		j.ended = true
		m.reset(j)
	}
	if t.shard != nil {
		delete(t.shard.tasks, t)
	}
	if m.report(&t.reads, nil); t.forgetRead != nil {
		t.forgetRead.Stop()
	}
	m.wakeReads(t)
	delete(m.tasks, t.replica)
}

func (t *task) endRole() {
	if t.ctx != nil {
		t.cancel()
		t.ctx = nil
	}
}

func (m *Manager) beginRole(t *task, epoch ids.LeaderEpoch, leads bool) {
	t.endRole()
	t.ctx, t.cancel = context.WithCancel(m.ctx)
	t.epoch, t.leads, t.barrier = epoch, leads, m.askBarrier(t.shard)
	t.stats, t.gapChecked, t.short = PartitionStats{}, false, false
	if t.verified = 0; t.waitsIn != epoch {
		t.waitsSince = time.Time{}
	}
	t.sweepAt = m.nowMs() + m.orphanAge().Milliseconds()/24
	for _, j := range t.jobs() {
		m.reset(j)
	}
}

// situation is a replica at one moment, with all that a decision needs except the catalog's log.
type situation struct {
	*task
	catalog.Replica
	state        replica.TierState
	role         context.Context
	leader       bool
	awaitsRemote bool
	policy       catalog.Policy
	shard        *shard
	view         *catalog.View
	copied       ids.Offset
	replaced     *catalog.Segment // task.lost, if other segments have all its records
}

// log must be called and used with mu.
func (s *situation) log() *catalog.Log { return s.shard.catalog.Log(s.id.Key()) }

// observe returns nil if nothing may be decided for the replica now. An event will then schedule its refresh.
func (m *Manager) observe(t *task) (*situation, error) {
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
	s := &situation{task: t, state: state, Replica: replicaOf(&state), leader: state.Leads, awaitsRemote: state.Doubt != replica.NoDoubt, policy: policyOf(v)}

	m.mu.Lock()
	defer m.mu.Unlock()
	if t.refresh.ended || !v.Bool(prop.RemoteStorageEnable) || state.Epoch < t.epoch {
		return nil, nil
	}
	if t.shard == nil {
		if t.shard = m.shardOf(t.id.Key()); t.shard == nil {
			return nil, nil
		}
		t.shard.tasks[t] = struct{}{}
	}
	if t.ctx == nil || state.Epoch != t.epoch || state.Leads != t.leads {
		m.beginRole(t, state.Epoch, state.Leads)
	}
	if p := m.purges[t.id.Key()]; t.shard.reached < t.barrier || p != nil && p.marking {
		return nil, nil
	}
	t.readable = true
	m.wakeReads(t)
	s.role, s.shard = t.ctx, t.shard
	t.view = s.log().View(s.Epochs, t.view)
	s.view, s.copied = t.view, t.view.Copied(&s.Replica)
	if t.lost != nil && (s.log().State(t.lost.ID) != catalog.CopyFinished || t.lost.Last < s.LogStart) {
		t.lost = nil
	}
	if t.lost != nil && max(t.lost.Start, s.LogStart) >= s.LocalStart {
		if s.copied = t.view.Without(t.lost).Copied(&s.Replica); s.copied > t.lost.Last {
			s.replaced = t.lost
		}
	}
	return s, nil
}

func replicaOf(state *replica.TierState) catalog.Replica {
	r := catalog.Replica{Epoch: state.Epoch, LogStart: state.LogStart, LocalStart: state.LocalStart, LastStable: state.LastStable,
		End: state.End, Epochs: state.Epochs, LocalMs: state.LocalRetentionMs, LocalBytes: state.LocalRetentionBytes,
		Segments: make([]catalog.Local, len(state.Segments))}
	for i, s := range state.Segments {
		r.Segments[i] = catalog.Local{Base: s.Base, Next: s.Next, Size: s.Size, Timestamp: s.MaxTimestamp, Incomplete: s.Incomplete}
	}
	return r
}

func (m *Manager) topicConfig(img *image.Image, topic string) *configs.Values {
	return configs.ResolveDefaults(configs.Topic, m.o.Config()).Overlay(img.Configs.Topic(topic))
}

func policyOf(v *configs.Values) catalog.Policy {
	// lag returns the copy lag, of which −1 means the local retention. That in turn is −2 for the total retention.
	lag := func(lag, local, total prop.Long) int64 {
		switch {
		case v.Long(lag) != -1:
			return v.Long(lag)
		case v.Long(local) != -2:
			return v.Long(local)
		}
		return v.Long(total)
	}
	p := catalog.Policy{RetentionMs: v.Long(prop.RetentionMs), RetentionBytes: v.Long(prop.RetentionBytes), CopyDisabled: v.Bool(prop.RemoteLogCopyDisable),
		CopyLagMs:    lag(prop.RemoteCopyLagMs, prop.LocalRetentionMs, prop.RetentionMs),
		CopyLagBytes: lag(prop.RemoteCopyLagBytes, prop.LocalRetentionBytes, prop.RetentionBytes)}
	if len(v.List(prop.CleanupPolicy)) == 0 { // such a topic keeps all records
		p.RetentionMs, p.RetentionBytes = -1, -1
	}
	return p
}

// asLeader returns the function of a job that only a leader does. The end of the role is no failure.
func (m *Manager) asLeader(t *task, do func(*situation) error) func() error {
	return func() error {
		s, err := m.observe(t)
		if s == nil || !s.leader {
			return err
		}
		switch err := do(s); {
		case err == nil || s.role.Err() != nil || t.replica.CheckLeader(s.Epoch) != nil:
			return nil
		case errors.Is(err, errLocal) && errors.Is(err, replica.ErrNotLeader): // the broker is cut off, and has logged that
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
	now, stats := m.nowMs(), PartitionStats{Loaded: true, Leader: s.leader, CopiedEnd: int64(s.copied)}
	stats.Segments, stats.Bytes = s.view.Size(s.LogStart)
	if !s.leader {
		m.mu.Lock()
		defer m.mu.Unlock()
		t.stats = stats
		return nil
	}
	if ms := m.topicConfig(m.o.Image(), ids.RemoteMetadataTopic).Long(prop.RetentionMs); ms >= 0 && (s.policy.RetentionMs < 0 || ms < s.policy.RetentionMs) {
		stats.Error = "the records of " + ids.RemoteMetadataTopic + " expire before the segments that they name: set its retention.ms to -1"
	}
	backlog, expires := s.Backlog(s.copied, s.policy, now), s.view.Retain(&s.Replica, s.policy, now) > s.LogStart
	stats.CopyLagSegments, stats.CopyLagBytes, stats.oldestUncopied = backlog.Segments, backlog.Bytes, backlog.Oldest.Timestamp

	m.mu.Lock()
	defer m.mu.Unlock()
	for _, e := range s.garbage() {
		stats.DeleteLagSegments, stats.DeleteLagBytes = stats.DeleteLagSegments+1, stats.DeleteLagBytes+e.Size
	}
	stats.Records, stats.HiddenSegments = s.log().Len(), t.hidden
	first := s.log().FirstKept(&s.Replica)
	if stats.MissingOffsets = s.view.Missing(first, s.LocalStart); t.gapChecked { // otherwise the log start may only be stale
		stats.MissingOffsets += int64(first - s.LogStart)
	}
	t.stats = stats
	if m.needsMark(); backlog.Due {
		m.schedule(&t.copy)
	}
	if expires || stats.DeleteLagSegments > 0 || s.unwitnessed() != nil {
		m.schedule(&t.expire)
	}
	if now >= t.sweepAt || t.uncompared && t.resume.err == nil && !t.resume.running || !t.gapChecked && first > s.LogStart {
		m.schedule(&t.sweep)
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
	if s.verified = min(s.verified, due); due > max(s.verified, s.LocalStart) || s.state.LacksTransactions {
		m.schedule(&s.verify)
	}
	return s.verified
}
