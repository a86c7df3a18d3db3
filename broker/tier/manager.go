package tier

import (
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/broker/coord"
	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/remote"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// Options are the dependencies of a Manager.
type Options struct {
	Node      ids.NodeID
	ClusterID string
	Storage   *remote.Storage // the caller closes it after the Manager
	Replicas  *replica.Manager
	// Image returns the latest metadata, and Applied the latest that the replicas have applied.
	Image, Applied func() *image.Image
	Config         func() *configs.Values
	Controller     replica.Controller
	Dial           coord.DialPeer
	CreateTopic    func(needed bool) // starts to create the metadata topic; unless it is needed, only if there are enough brokers
	FS             vfs.FS
	Dirs           func() []string // the log directories that are online
	Now            func() time.Time
	ExpiryTime     func() int64 // ms since 1970; retention counts up to this time, which is earlier than Now while the clocks are in doubt
	Logger         *zap.Logger
}

// Manager implements replica.Remote. It has a task for each tiered replica, and the parts that the tasks use. It is
// safe for concurrent use.
type Manager struct {
	*env
	wake    chan struct{} // makes the main loop scan the replicas
	started atomic.Bool

	metadata *metadata
	disks    *disks
	store    *store
	purger   *purger

	// env.mu guards the fields below.
	tasks                 map[*replica.Partition]*task
	scans                 int64 // begun so far
	review                bool  // the next scan also looks for segments to purge
	copyQuota, fetchQuota quota
}

// New returns a Manager that does nothing until Start.
func New(o Options) *Manager {
	e := newEnv(o)
	m := &Manager{
		env:        e,
		wake:       make(chan struct{}, 1),
		disks:      &disks{env: e},
		tasks:      map[*replica.Partition]*task{},
		copyQuota:  quota{key: prop.RemoteLogManagerCopyMaxBytesPerSecond},
		fetchQuota: quota{key: prop.RemoteLogManagerFetchMaxBytesPerSecond},
	}
	m.metadata = newMetadata(e, m.requestReview)
	m.store = newStore(e, m.metadata, m.disks, func() bool { return len(m.tasks) > 0 })
	m.purger = newPurger(e, m.metadata, m.store)
	return m
}

// Start must be called when the broker has the current metadata.
func (m *Manager) Start() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.started.Store(true)
	m.review = true
	m.spawn(m.run)
	m.spawn(m.store.renewMarks)
}

// Stop ends all work, and waits for it.
func (m *Manager) Stop() {
	m.mu.Lock()
	m.stop()
	for _, t := range m.tasks {
		t.reads.stopTimer()
	}
	m.mu.Unlock()
	m.metadata.close()
	m.workers.Wait()
}

// SaveSnapshot writes what this broker has read of the metadata topic to the first log directory.
func (m *Manager) SaveSnapshot() { m.metadata.snapshot.save() }

// Apply must be called after the replicas have applied an image.
func (m *Manager) Apply(d *image.Delta, img *image.Image) {
	topics := d.Topics()
	if topics == nil && d.Configs() == nil && d.Cluster() == nil && len(d.Removals()) == 0 {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.purger.deleted.add(d, img)
	if !m.started.Load() { // the deltas are history: a topic that one of them deletes may have been restored since
		return
	}
	m.purger.purgeDeleted(d, img)
	deletesTopics := topics != nil && len(topics.Deleted) > 0
	m.review = m.review || d.Configs() != nil || deletesTopics
	m.requestScan()
}

// requestReview has the next scan look for segments to purge. The caller holds mu.
func (m *Manager) requestReview() {
	m.review = true
	m.requestScan()
}

func (m *Manager) requestScan() {
	select {
	case m.wake <- struct{}{}:
	default:
	}
}

// Changed implements replica.Remote.
func (m *Manager) Changed(p *replica.Partition) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.taskOf(p).refresh.schedule()
}

const (
	// scanPause lets changes of the metadata accumulate, because a scan visits all tiered replicas.
	scanPause = 10 * time.Millisecond
	// createPause is the time between two attempts to create the metadata topic while replicas wait for it.
	createPause = time.Second
)

func (m *Manager) run() {
	m.disks.check()
	m.metadata.snapshot.load()
	m.store.loadFile()
	tick := time.NewTicker(m.interval())
	defer tick.Stop()
	for periodic := false; ; {
		var again <-chan time.Time
		if missing, needed := m.scan(periodic); missing {
			m.o.CreateTopic(needed)
			if needed {
				again = time.After(createPause)
			}
		}
		if periodic {
			m.metadata.snapshot.saveIfDue()
		}
		sleep.For(m.ctx, scanPause)
		periodic = false
		select {
		case <-m.ctx.Done():
			return
		case <-m.wake:
		case <-again:
		case <-tick.C:
			periodic = true
		}
	}
}

// scan makes the tasks and the shards match the metadata. It reports whether the metadata topic is missing, and
// whether replicas wait for it.
func (m *Manager) scan(periodic bool) (missing, needed bool) {
	m.mu.Lock()
	m.scans++
	review := m.review || periodic
	m.review = false
	m.mu.Unlock()
	img, roles := m.o.Applied(), map[*replica.Partition]ids.LeaderEpoch{}
	for _, p := range m.o.Replicas.TieredReplicas() {
		roles[p] = p.Leader().Epoch
	}

	m.mu.Lock()
	defer m.mu.Unlock()
	m.metadata.follow(img.Topics.ByName(ids.RemoteMetadataTopic))
	for p, t := range m.tasks {
		if _, tiered := roles[p]; !tiered && t.createdIn < m.scans {
			m.endTask(t)
		}
	}
	for p, epoch := range roles {
		t := m.taskOf(p)
		if epoch > t.role.epoch {
			t.role.end() // at once, because the refresh may wait for a disk
		}
		m.checkStall(t)
		if periodic || epoch != t.role.epoch || t.role.ctx == nil {
			t.refresh.schedule()
		}
	}
	if img.Provenance.Last.Offset >= m.o.Image().Provenance.Last.Offset { // otherwise replicas may be missing
		m.claimDisksIfCompared()
	}
	if review {
		m.purger.find(img)
	}
	if periodic {
		m.metadata.reportFailures()
		m.counters.forgetDeleted(img)
	}
	return m.metadata.topic == nil, len(roles) > 0
}

// claimDisksIfCompared must be called with mu, when there is a task for each tiered replica.
func (m *Manager) claimDisksIfCompared() {
	if m.disks.own {
		return
	}
	for p := range m.tasks {
		if !p.Compared() {
			return
		}
	}
	m.disks.claim()
}
