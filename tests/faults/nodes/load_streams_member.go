package nodes

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
)

// process is an instance of the streams application.
type process struct {
	id, zone string
	restored []atomic.Int64 // by partition: how many records of the changelog its state has
}

func (a *application) newProcess() *process {
	n := a.r.ids.Add(1)
	return &process{fmt.Sprint("process-", n), fmt.Sprint(n % 3), make([]atomic.Int64, a.partitions)}
}

// thread is a client of the streams group's coordinator. One goroutine uses it.
type thread struct {
	*application
	cl          *kgo.Client
	rnd         *rand.Rand
	version     int16       // of StreamsGroupHeartbeat
	coordinator *kgo.Broker // nil if it is unknown
}

func (a *application) newThread(name string, version int16) *thread {
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(kmsg.StreamsGroupHeartbeat.Int16(), version)
	versions.SetMaxKeyVersion(kmsg.OffsetCommit.Int16(), 9) // the last version with topic names
	return &thread{application: a, cl: a.r.newClient(kgo.MaxVersions(versions)), rnd: random(a.r.seed, streamsGroup+name), version: version}
}

var errNoCoordinator = errors.New("the request was not sent, because the coordinator is unknown")

// send sends a request to the coordinator once.
func (t *thread) send(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*t.r.timeout)
	defer cancel()
	if t.coordinator == nil {
		find := kmsg.NewPtrFindCoordinatorRequest()
		find.CoordinatorKey = streamsGroup
		resp, err := find.RequestWith(ctx, t.cl)
		if err != nil || resp.ErrorCode != 0 {
			return nil, errors.Join(errNoCoordinator, err)
		}
		t.coordinator = t.cl.Broker(int(resp.NodeID))
	}
	resp, err := t.coordinator.Request(ctx, req)
	if err != nil {
		t.coordinator = nil
		t.cl.ForceMetadataRefresh() // the client forgets a fenced broker
	}
	return resp, err
}

// checkCode returns the error of a code. After a retriable error, the coordinator is looked up again.
func (t *thread) checkCode(code int16) error {
	err := kerr.ErrorForCode(code)
	if kerr.IsRetriable(err) {
		t.coordinator = nil
	}
	return err
}

// streamsMember is one member id of a thread. It sends what the Java client sends.
type streamsMember struct {
	*thread
	process  *process
	id       string
	instance *string
	epoch    int32
	interval time.Duration

	held     map[taskID]*heldTask
	assigned map[taskID]taskRole // the assignment that it has yet to apply, or nil
	delay    int                 // the number of heartbeats before it applies that assignment
	reported bool                // the coordinator knows the held tasks

	sentOffsets string // offsets are sent again only if they have changed, or with the tasks

	// A request without an answer may arrive much later. Its task lists would then tell the coordinator that newer
	// tasks were released. The coordinator accepts it at the member's last two epochs, and a join at any time.
	lastEpochs [2]int32
	lostEpoch  int32 // the highest epoch of such a request: −1 for none, math.MaxInt32 for a join
}

type heldTask struct {
	tenure
	exclusive bool // no lost request can release it
}

func (t *thread) newMember(p *process, instance *string) *streamsMember {
	return &streamsMember{thread: t, process: p, id: fmt.Sprint("member-", t.r.ids.Add(1)), instance: instance, held: map[taskID]*heldTask{}, lostEpoch: -1}
}

// work sends heartbeats, applies assignments and commits, until ctx ends.
func (m *streamsMember) work(ctx context.Context) {
	for ctx.Err() == nil {
		begun := time.Now()
		err := m.heartbeat()
		if isFenced(err) {
			m.apply(nil)
			m.epoch = 0
		} else if !errors.Is(err, kerr.UnreleasedInstanceID) { // the session of the previous member has not ended yet
			m.r.unexpected("the streams group's "+m.id, err)
		}
		if err != nil {
			m.r.pause(ctx, m.r.timeout/10)
			continue
		}
		if err := m.commit(); !isFenced(err) { // the next heartbeat finds out
			m.r.unexpected("a commit of the streams group's "+m.id, err)
		}
		m.restore()
		switch {
		case m.assigned == nil:
			m.r.pause(ctx, max(m.interval-time.Since(begun), tick))
		case m.delay > 0:
			m.delay--
			m.r.pause(ctx, 2*tick)
		default:
			m.apply(m.assigned)
		}
	}
	if m.r.reading.Err() != nil {
		m.apply(nil)
	}
}

func (m *streamsMember) newHeartbeat(epoch int32) *kmsg.StreamsGroupHeartbeatRequest {
	req := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	req.Group, req.MemberID, req.MemberEpoch, req.InstanceID = streamsGroup, m.id, epoch, m.instance
	if epoch < 0 {
		return req
	}
	if epoch == 0 {
		req.Topology, req.ProcessID, req.RebalanceTimeoutMillis = m.topology(), &m.process.id, int32(3*m.r.session().Milliseconds())
		req.ClientTags = []kmsg.StreamsGroupHeartbeatRequestClientTag{{Key: "zone", Value: m.process.zone}}
	}
	if !m.reported {
		req.ActiveTasks, req.StandbyTasks, req.WarmupTasks = m.list(active), m.list(standby), m.list(warmup)
	}
	if m.version >= 1 {
		offsets, ends := m.offsets()
		if text := fmt.Sprint(offsets, ends); !m.reported || text != m.sentOffsets {
			req.TaskOffsets, req.TaskEndOffsets, m.sentOffsets = offsets, ends, text
		}
	}
	return req
}

func (m *streamsMember) list(role taskRole) []kmsg.TaskIDs {
	list := []kmsg.TaskIDs{}
	for subtopology := range int32(2) {
		ids := kmsg.TaskIDs{SubtopologyID: fmt.Sprint(subtopology)}
		for p := range m.partitions {
			if h := m.held[taskID{subtopology, p}]; h != nil && h.role == role {
				ids.Partitions = append(ids.Partitions, p)
			}
		}
		if ids.Partitions != nil {
			list = append(list, ids)
		}
	}
	return list
}

// offsets returns the state of the whole process, except for the tasks that the member runs, and the ends of the
// changelogs that the member restores. An end is unknown until a record has been restored.
func (m *streamsMember) offsets() (offsets, ends []kmsg.TaskOffset) {
	offsets, ends = []kmsg.TaskOffset{}, []kmsg.TaskOffset{}
	for p := range m.partitions {
		h, restored := m.held[taskID{1, p}], m.process.restored[p].Load()
		if h != nil && h.role == active || h == nil && restored == 0 {
			continue
		}
		offsets = append(offsets, kmsg.TaskOffset{SubtopologyID: "1", Partition: p, Offset: restored})
		if end := (kmsg.TaskOffset{SubtopologyID: "1", Partition: p, Offset: changelogRecords - 1}); h != nil {
			if restored == 0 {
				end.Offset = math.MaxInt64
			}
			ends = append(ends, end)
		}
	}
	return offsets, ends
}

func (m *streamsMember) heartbeat() error {
	req, begun := m.newHeartbeat(m.epoch), m.r.now()
	m.reported = false
	answer, err := m.send(m.r.reading, req)
	if err != nil {
		if sent := !errors.Is(err, errNoCoordinator); sent && m.epoch == 0 {
			m.lostEpoch = math.MaxInt32
		} else if sent && req.ActiveTasks != nil {
			m.lostEpoch = max(m.lostEpoch, m.epoch)
		}
		return err
	}
	resp := answer.(*kmsg.StreamsGroupHeartbeatResponse)
	if err := m.checkCode(resp.ErrorCode); err != nil {
		return err
	}
	m.extendTenures(begun)
	if resp.MemberEpoch < max(m.epoch, 1) {
		m.r.violate("wrong-epoch: the streams group's %s went from epoch %d to %d", m.id, m.epoch, resp.MemberEpoch)
	}
	for _, s := range resp.Status {
		// A coordinator may not know the topics yet (1, 3), and delays the first assignment (5).
		if s.StatusCode != 1 && s.StatusCode != 3 && s.StatusCode != 5 {
			m.r.violate("wrong-status: the streams group's %s got status %d: %s", m.id, s.StatusCode, s.StatusDetail)
		}
	}
	if resp.MemberEpoch != m.lastEpochs[1] {
		m.lastEpochs = [2]int32{m.lastEpochs[1], resp.MemberEpoch}
	}
	m.epoch, m.interval, m.reported = resp.MemberEpoch, time.Duration(resp.HeartbeatIntervalMillis)*time.Millisecond, true
	if resp.ActiveTasks != nil {
		m.receive(m.parseTasks(m.id, resp.ActiveTasks, resp.StandbyTasks, resp.WarmupTasks))
	}
	return nil
}

// receive stores an assignment. Like the Java client, the member does not acknowledge one that changes nothing.
func (m *streamsMember) receive(roles map[taskID]taskRole) {
	if m.assigned == nil {
		if maps.EqualFunc(m.held, roles, func(h *heldTask, role taskRole) bool { return h.role == role }) {
			return
		}
		// The heartbeats during a slow revocation show whether another member gets the task too early.
		m.delay = m.rnd.IntN(3)
	}
	m.assigned = roles
}

// apply releases and takes tasks, so that the member holds the given ones.
func (m *streamsMember) apply(roles map[taskID]taskRole) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for task, h := range m.held {
		role, kept := roles[task]
		if kept && role == h.role {
			continue
		}
		if delete(m.held, task); h.exclusive && h.to > h.from {
			m.tenures[task] = append(m.tenures[task], h.tenure)
		}
		if !kept && task.subtopology == 1 && m.rnd.IntN(2) == 0 { // the state directory is cleaned up
			m.process.restored[task.partition].Store(0)
		}
	}
	for task, role := range roles {
		if m.held[task] != nil {
			continue
		}
		m.held[task] = &heldTask{tenure{member: m.id, process: m.process.id, role: role, from: m.r.now()}, m.lastEpochs[0] > m.lostEpoch}
		if role == active {
			m.lastGain[task] = m.r.now()
		} else if role == warmup {
			if m.warmups.Add(1); m.version == 0 {
				m.r.violate("wrong-task: the streams group's %s reports no offsets, but got the warm-up %v", m.id, task)
			}
		}
	}
	m.assigned, m.reported = nil, false
}

// extendTenures records that the coordinator has accepted a request that was sent at the given time.
func (m *streamsMember) extendTenures(sent int64) {
	for _, h := range m.held {
		h.to = sent
	}
}

func (m *streamsMember) restore() {
	for task := range m.held {
		if state := &m.process.restored[task.partition]; task.subtopology == 1 {
			state.Store(min(state.Load()+changelogRecords/2, changelogRecords))
		}
	}
}

// commit commits an offset for each active task.
func (m *streamsMember) commit() error {
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group, req.MemberID, req.Generation, req.InstanceID = streamsGroup, m.id, m.epoch, m.instance
	inputs := map[string]string{"0": streamsInput, "1": streamsRepartition}
	for _, ids := range m.list(active) {
		t := kmsg.OffsetCommitRequestTopic{Topic: inputs[ids.SubtopologyID]}
		for _, p := range ids.Partitions {
			t.Partitions = append(t.Partitions, kmsg.OffsetCommitRequestTopicPartition{Partition: p, LeaderEpoch: -1})
		}
		req.Topics = append(req.Topics, t)
	}
	if req.Topics == nil {
		return nil
	}
	begun := m.r.now()
	if err := m.sendCommit(req); err != nil {
		return err
	}
	m.extendTenures(begun)
	for task, h := range m.held {
		if h.role == active {
			m.committed[task].mark(begun)
		}
	}
	return nil
}

func (m *streamsMember) sendCommit(req *kmsg.OffsetCommitRequest) error {
	resp, err := m.send(m.r.reading, req)
	if err != nil {
		return err
	}
	for _, t := range resp.(*kmsg.OffsetCommitResponse).Topics {
		for _, p := range t.Partitions {
			if err := m.checkCode(p.ErrorCode); err != nil {
				return err
			}
		}
	}
	return nil
}

// crash sends nothing until another member has taken an active task over, or the session must have ended. Then it
// commits. If the coordinator accepts that commit, the tenures of both members overlap.
func (m *streamsMember) crash(ctx context.Context) {
	replaced := func() bool {
		m.mu.Lock()
		defer m.mu.Unlock()
		for task, h := range m.held {
			if h.role == active && m.lastGain[task] > max(h.from, h.to) && h.to > h.from {
				return true
			}
		}
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, 3*m.r.session())
	defer cancel()
	for ctx.Err() == nil && !replaced() {
		m.r.pause(ctx, tick)
	}
	if isFenced(m.commit()) {
		m.refusals.Add(1)
	}
}

// leave leaves the group, and checks that the member can no longer commit. The coordinator keeps the tasks of a static
// member that returns. The member tries until its session would have ended.
func (m *streamsMember) leave(returns bool) {
	m.apply(nil)
	req := m.newHeartbeat(-1)
	if returns {
		req.MemberEpoch = -2
	}
	ctx, cancel := context.WithTimeout(m.r.reading, 2*m.r.session())
	defer cancel()
	var err error
	for ; ; m.r.pause(ctx, m.r.timeout/10) {
		var resp kmsg.Response
		if resp, err = m.send(ctx, req); err == nil {
			err = m.checkCode(resp.(*kmsg.StreamsGroupHeartbeatResponse).ErrorCode)
		}
		if ctx.Err() != nil || m.coordinator != nil { // the answer is final
			break
		}
	}
	if err != nil || m.epoch == 0 || m.lostEpoch >= m.lastEpochs[0] { // a lost request could bring the member back
		return
	}
	commit := kmsg.NewPtrOffsetCommitRequest()
	commit.Group, commit.MemberID, commit.Generation = streamsGroup, m.id, m.epoch
	commit.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: streamsInput, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{LeaderEpoch: -1}}}}
	if err := m.sendCommit(commit); err == nil {
		m.r.violate("fenced-commit: the streams group's %s left with epoch %d, and then committed at epoch %d", m.id, req.MemberEpoch, m.epoch)
	} else if isFenced(err) {
		m.refusals.Add(1)
	}
}
