package tier

import (
	"context"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/broker/coord"
	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/controller/image"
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
	Logger         *zap.Logger
}

// Manager implements replica.Remote. It is safe for concurrent use.
type Manager struct {
	o                 Options
	ctx               context.Context // ends in Close
	stop              context.CancelFunc
	workers           sync.WaitGroup
	requests, fetches *coord.Leaders
	wake              chan struct{} // makes the main loop scan the replicas
	started           atomic.Bool

	// mu guards the fields below, and those of all tasks, purges, jobs and shards. Replicas call Changed with their locks,
	// so no method of a replica is called with mu, except those that return its id.
	mu                        sync.Mutex
	tasks                     map[*replica.Partition]*task
	purges                    map[ids.TopicIDPartition]*purge
	deleted                   deletedTopics
	kept                      map[ids.TopicID]*keptTopic
	scans                     int64 // begun so far
	review                    bool  // the next scan also looks for segments to purge
	metadata                  metadata
	followers, copies, expiry pool
	resumes                   pool // of its own, because producers wait for it
	store                     ownership
	ownDisks, copiedDisks     bool // see own_disks.go
	health                    health
	counters                  map[string]*Counters // by topic; "" for the broker
	copyQuota, fetchQuota     quota
}

// New returns a Manager that does nothing until Start.
func New(o Options) *Manager {
	m := &Manager{o: o, requests: coord.NewLeaders(o.Dial, o.Image), fetches: coord.NewLeaders(o.Dial, o.Image), wake: make(chan struct{}, 1),
		tasks: map[*replica.Partition]*task{}, purges: map[ids.TopicIDPartition]*purge{}, counters: map[string]*Counters{"": {}},
		metadata:   metadata{readers: map[ids.NodeID]*reader{}},
		followers:  pool{size: prop.RemoteLogManagerFollowerThreadPoolSize},
		resumes:    pool{size: prop.RemoteLogReaderThreads},
		copies:     pool{size: prop.RemoteLogManagerCopierThreadPoolSize},
		expiry:     pool{size: prop.RemoteLogManagerExpirationThreadPoolSize},
		copyQuota:  quota{key: prop.RemoteLogManagerCopyMaxBytesPerSecond},
		fetchQuota: quota{key: prop.RemoteLogManagerFetchMaxBytesPerSecond},
		kept:       map[ids.TopicID]*keptTopic{},
		health:     newHealth(),
	}
	m.store.activity, m.store.needed = &m.health.store, make(chan struct{})
	m.ctx, m.stop = context.WithCancel(context.Background())
	return m
}

// Start must be called when the broker has the current metadata.
func (m *Manager) Start() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.started.Store(true)
	m.review = true
	m.spawn(m.run)
	m.spawn(m.renewMarks)
}

// spawn starts a goroutine for which Close waits. The caller holds mu.
func (m *Manager) spawn(f func()) {
	if m.ctx.Err() == nil {
		m.workers.Go(f)
	}
}

// Stop ends all work, and waits for it.
func (m *Manager) Stop() {
	m.mu.Lock()
	m.stop()
	for _, t := range m.tasks {
		if t.forgetRead != nil { // it would keep the manager in memory
			t.forgetRead.Stop()
		}
	}
	m.mu.Unlock()
	m.requests.Close()
	m.fetches.Close()
	m.workers.Wait()
}

// Apply must be called after the replicas have applied an image.
func (m *Manager) Apply(d *image.Delta, img *image.Image) {
	topics := d.Topics()
	if topics == nil && d.Configs() == nil && d.Cluster() == nil && len(d.Removals()) == 0 {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.deleted.add(d, img)
	if !m.started.Load() { // the deltas are history: a topic that one of them deletes may have been restored since
		return
	}
	if topics != nil {
		for _, t := range topics.Deleted {
			if m.deleted.has(t.ID) && img.Deleted(t.ID) == nil {
				m.deleted.set(t.ID, math.MaxInt32) // the request is newer than all segments
				m.topicDeleted(t.ID, t.Name, d.Base().Configs.Topic(t.Name), len(t.Partitions), func(i int) ids.NodeID { return t.Partitions[i].Leader })
			}
		}
	}
	for _, t := range d.Purged(img) {
		m.topicDeleted(t.ID, t.Name, t.Settings(), t.Partitions, func(i int) ids.NodeID { return t.Partition(i).Leader })
	}
	m.review = m.review || d.Configs() != nil || topics != nil && len(topics.Deleted) > 0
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
	m.schedule(&m.taskOf(p).refresh)
}

const (
	// scanPause lets changes of the metadata accumulate, because a scan visits all tiered replicas.
	scanPause = 10 * time.Millisecond
	// createPause is the time between two attempts to create the metadata topic while replicas wait for it.
	createPause = time.Second
)

func (m *Manager) run() {
	m.checkDisks()
	m.loadSnapshot()
	m.loadStoreFile()
	tick := time.NewTicker(m.interval())
	defer tick.Stop()
	for periodic := false; ; {
		var again <-chan time.Time
		if missing, needed := m.scan(periodic); missing {
			if m.o.CreateTopic(needed); needed {
				again = time.After(createPause)
			}
		}
		if periodic {
			m.saveSnapshotIfDue()
		}
		sleep(m.ctx, scanPause)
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

// scan makes the tasks and the shards match the metadata. It reports whether the metadata topic is missing, and whether replicas wait for it.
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
	m.followTopic(img.Topics.ByName(ids.RemoteMetadataTopic))
	for p, t := range m.tasks {
		if _, tiered := roles[p]; !tiered && t.createdIn < m.scans {
			m.endTask(t)
		}
	}
	for p, epoch := range roles {
		t := m.taskOf(p)
		if epoch > t.epoch {
			t.endRole() // at once, because the refresh may wait for a disk
		}
		m.checkStall(t)
		if periodic || epoch != t.epoch || t.ctx == nil {
			m.schedule(&t.refresh)
		}
	}
	if img.Provenance.Last.Offset >= m.o.Image().Provenance.Last.Offset { // otherwise replicas may be missing
		m.claimDisksIfCompared()
	}
	if review {
		m.findPurges(img)
	}
	if periodic {
		m.checkMetadata()
		m.forgetCounters(img)
	}
	return m.metadata.topic == nil, len(roles) > 0
}

func (m *Manager) interval() time.Duration {
	return m.o.Config().Time(prop.RemoteLogManagerTaskIntervalMs, time.Millisecond)
}

func (m *Manager) nowMs() int64 { return m.o.Now().UnixMilli() }

// sleep returns false if ctx has ended.
func sleep(ctx context.Context, d time.Duration) bool {
	if d > 0 {
		timer := time.NewTimer(d)
		defer timer.Stop()
		select {
		case <-ctx.Done():
		case <-timer.C:
		}
	}
	return ctx.Err() == nil
}
