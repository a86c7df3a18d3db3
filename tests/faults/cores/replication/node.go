package replication

import (
	"context"
	"errors"
	"math/rand/v2"

	"github.com/gregorbroker/gregor/broker/fetchsession"
	"github.com/gregorbroker/gregor/broker/lifecycle"
	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/broker/replica/follower"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/logdir"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/vfs"
	"github.com/gregorbroker/gregor/tests/faults/crashed"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
)

// node is a broker's process and its disk.
type node struct {
	s    *simulation
	id   ids.NodeID
	disk *vfs.Mem
	// fs is the file system that the process uses. It injects faults into the operations on the disk.
	fs    *vfs.Faulty
	dir   ids.DirectoryID
	drift drift

	// metadataDisk has the metadata log, in a plan with combined nodes.
	metadataDisk *vfs.Mem

	slowLink, lateMetadata, lateRequests slowness

	// The fields below belong to one process.

	life        int // number of starts; events for an earlier process are dropped
	replicas    *replica.Manager
	lifecycle   *lifecycle.Manager
	client      *controllerClient
	member      *member         // nil unless the plan has combined nodes
	controller  *nodeController // likewise
	logs        *logdir.Set
	tasks       *tasks
	sessions    *fetchsession.Cache
	incarnation ids.UUID
	stepped     int  // number of applied steps of the metadata log
	fetching    bool // committed metadata was sent to the broker and has not arrived yet
	registered  bool // the applied metadata contains the registration
	open        bool // the listener is open
	hasExpired  bool // the committed metadata shows the broker as fenced, because its session has ended
	pausedUntil int64
	waiting     []func() // events that arrived while the process was paused
	held        []*heldFetch
	onDeath     []func()
	fetchedBy   map[ids.NodeID]int64 // time of each follower's latest fetch

	// lostTail is true after a power cut, until the node is in every ISR again.
	lostTail bool
	// failing is true while a fault is planned for the next operation on the disk.
	failing bool
	// damaged is true from the time when the disk damages a batch until all batches can be read again.
	damaged bool
	// hostIsDown is true if the latest process has ended, and its ports do not refuse connections.
	hostIsDown bool
	// dead is true if the broker does not start again.
	dead bool
}

func (n *node) epoch() int64  { return n.lifecycle.Epoch() }
func (n *node) up() bool      { return n.replicas != nil }
func (n *node) running() bool { return n.up() && n.s.now >= n.pausedUntil }

// run runs f in the process: now, or after the pause if the process is paused.
func (n *node) run(f func()) {
	switch {
	case !n.up():
	case n.running():
		f()
	default:
		n.waiting = append(n.waiting, f)
	}
}

// pause stops the process for a while, like SIGSTOP.
func (n *node) pause(ms int64) {
	n.pausedUntil = n.s.now + ms
	life := n.life
	n.s.after(ms, func() {
		if n.life == life && n.running() {
			n.resume()
		}
	})
}

// resume ends a pause of the process.
func (n *node) resume() {
	n.pausedUntil = 0
	waiting := n.waiting
	n.waiting = nil
	for _, f := range waiting {
		n.run(f)
	}
}

// format prepares an empty disk.
func (n *node) format() {
	n.disk = vfs.NewMem()
	err := errors.Join(n.disk.MkdirAll("/data"), logdir.WriteMeta(n.disk, "/data", logdir.MetaProperties{Version: 1, ClusterID: "sim", NodeID: n.id, HasNodeID: true, DirectoryID: n.dir}),
		n.disk.SyncDir("/data"), n.disk.SyncDir("/"))
	if err != nil {
		fail("format: %v", err)
	}
}

// boot starts the process.
func (n *node) boot() {
	if n.up() || n.dead {
		return
	}
	n.life++
	rnd := rand.New(rand.NewPCG(n.s.cfg.Seed, uint64(n.id)<<32|uint64(n.life)))
	env := &partlog.Env{Clock: n.wall, ProducerExpirationMs: 1 << 40, MaxTxnTimeoutMs: 900_000, Random: func(max int64) int64 { return rnd.Int64N(max) }}
	n.fs = vfs.NewFaulty(n.disk)
	// The order of the folders' names decides which blocks a power cut loses.
	names := rand.NewChaCha8([32]byte{byte(n.id), byte(n.life), byte(n.life >> 8)})
	n.incarnation = ids.UUID{13: byte(n.id), 14: byte(n.life), 15: byte(n.life >> 8)}
	copy(n.incarnation[:], extensions.GregorPrefix) // the controller waits only for the log ends of gregor's brokers
	logs, err := logdir.Open(logdir.Options{FS: n.fs, Dirs: []string{"/data"}, Env: env, ClusterID: "sim", NodeID: n.id, Parallel: 1, Random: names,
		Incarnation: n.incarnation})
	if err != nil {
		fail("broker %d does not start: %v", n.id, err)
	}
	n.logs, n.stepped, n.fetchedBy = logs, 0, map[ids.NodeID]int64{}
	n.registered, n.open, n.fetching, n.hasExpired, n.hostIsDown = false, false, false, false, false
	n.pausedUntil, n.waiting, n.held, n.onDeath = 0, nil, nil, nil
	n.tasks = &tasks{n: n}
	n.client = &controllerClient{n: n, broken: make(chan struct{})}
	n.sessions = fetchsession.New(1000, n.wall) // it evicts no session, which it would choose in the order of a map
	o := replica.Options{Node: n.id, FS: n.fs, Logs: logs, Clock: n.wall, Monotonic: n.monotonic, Broker: n.s.plan.brokerConfig(n.id), Controller: n.client, BrokerEpoch: n.epoch,
		DialBroker: func(_ context.Context, id ids.NodeID) (replica.Peer, error) {
			return &peer{from: n, to: n.s.node(id)}, nil
		}, Tasks: n.tasks, Logger: n.logger()}
	o.NewFetchers = func(h replica.Host) replica.Fetchers { return follower.New(h, 0) }
	n.replicas = replica.New(o)
	n.lifecycle = n.newLifecycle(logs.PreviousBrokerEpoch())
	if n.s.cfg.Tiered {
		n.startTier()
	}
	n.s.log("broker %d starts, clean %v", n.id, logs.CleanShutdown())
	if n.s.plan.combined {
		n.startMember(o.Broker)
	}
	n.fetchMetadata()
	n.tasks.Go(n.join)
	n.every(n.s.plan.checkpointEvery, n.checkpoint)
	n.every(500, n.readDamaged)
}

// every repeats a function at a regular interval, as long as this process runs.
func (n *node) every(ms int64, f func()) {
	life := n.life
	n.s.after(n.simulated(ms), func() {
		if n.life == life && n.up() {
			n.run(f)
			n.every(ms, f)
		}
	})
}

func (n *node) checkpoint() {
	if err := n.logs.SaveChangedCheckpoints(n.highWatermark); err != nil && !n.failing {
		fail("broker %d: %v", n.id, err)
	}
}

func (n *node) highWatermark(tp ids.TopicPartition) (ids.Offset, bool) {
	p, err := n.replicas.Get(tp)
	if _, _, open := n.logs.Partition(tp); err != nil || !open {
		return 0, false
	}
	return p.HighWatermark(), true
}

// fetchMetadata sends the newly committed metadata to the broker. A real broker fetches it as an
// observer of the metadata log.
func (n *node) fetchMetadata() {
	c := n.s.controller
	if !n.up() || n.fetching || n.stepped >= c.committed || c.down || n.s.plan.combined {
		return
	}
	if n.stepped > 0 && c.steps[n.stepped-1].image == c.committedImage() {
		return
	}
	n.fetching = true
	life, end := n.life, c.committed
	n.s.sendLater(n.s.delayOf(n.lateMetadata), controllerID, n.id, func() {
		if n.life != life {
			return
		}
		n.run(func() {
			n.fetching = false
			n.applyMetadata(c.steps[:end])
			n.fetchMetadata()
		})
	})
}

// applyMetadata applies committed metadata. The first call after a start applies all records at
// once. Later calls apply one step after another.
func (n *node) applyMetadata(steps []step) {
	if n.stepped == 0 {
		img := steps[len(steps)-1].image
		d := image.NewDelta(image.Empty())
		for r := range img.Records() {
			if err := d.Replay(r.Record); err != nil {
				fail("broker %d: %v", n.id, err)
			}
		}
		n.stepped = len(steps)
		n.publish(d, d.Apply(img.Provenance))
	}
	for ; n.stepped < len(steps); n.stepped++ {
		if st := steps[n.stepped]; st.image != steps[n.stepped-1].image {
			n.publish(st.delta, st.image)
		}
	}
}

// publish gives a new image to the parts of the broker, in the order of broker.Broker.Publish.
func (n *node) publish(d *image.Delta, img *image.Image) {
	n.replicas.Apply(d, img)
	n.lifecycle.Publish(d, img)
	b := img.Cluster.Broker(n.id)
	n.registered = b != nil && b.Incarnation == n.incarnation
	if n.lostTail && n.registered && n.inAllISRs(img) {
		n.lostTail = false
	}
}

func (n *node) inAllISRs(img *image.Image) bool {
	in := true
	img.Topics.Each(func(t *image.Topic) bool {
		for _, p := range t.Partitions {
			in = in && (!p.Has(n.id) || p.HasLeader() && isMember(p.ISR, n.id))
		}
		return true
	})
	return in
}

func isMember(list []ids.NodeID, id ids.NodeID) bool {
	for _, x := range list {
		if x == id {
			return true
		}
	}
	return false
}

func (n *node) later(ms int64, f func()) {
	life := n.life
	n.s.after(n.simulated(ms), func() {
		if n.life == life {
			n.run(f)
		}
	})
}

// stopCleanly closes the logs and ends the process.
func (n *node) stopCleanly() {
	n.s.log("broker %d stops", n.id)
	n.s.hit(CleanStop)
	n.tasks.kill()
	if err := n.logs.Close(n.epoch(), n.highWatermark); err != nil && !n.failing {
		fail("broker %d does not stop cleanly: %v", n.id, err)
	}
	if n.member != nil {
		n.member.resignForShutdown()
	}
	n.gone(nil)
	if n.s.plan.damage {
		n.s.damageFile(n)
	}
	n.s.after(n.s.between(50, 3000), n.boot)
}

// kill ends the process. If the parameter `disk` is not nil, the broker continues with this disk.
func (n *node) kill(disk *vfs.Mem) {
	if !n.up() {
		return
	}
	epoch := n.epoch()
	n.tasks.kill()
	n.logs.CloseUnclean()
	n.hostIsDown = epoch < 0 || !n.s.chance(n.s.plan.noticed)
	isIntact := !n.damaged && !n.failing
	n.gone(disk)
	if isIntact {
		if err := crashed.Check(n.disk, "/data"); err != nil {
			fail("broker %d: %v", n.id, err)
		}
	}
	if !n.hostIsDown { // in the other cases the broker is fenced when its session expires
		n.s.after(n.s.between(5, 50), func() { n.s.controller.processEnded(n.id, epoch) })
	}
}

func (n *node) gone(disk *vfs.Mem) {
	n.s.checker.stopped(n)
	if n.member != nil {
		n.member.close()
		n.member, n.controller = nil, nil
	}
	n.life++
	n.lostTail = n.lostTail || n.failing // a failed sync may have lost records
	n.replicas, n.open, n.pausedUntil, n.failing = nil, false, 0, false
	if disk != nil {
		n.disk = disk
	}
	for _, f := range n.onDeath {
		f()
	}
	n.onDeath = nil
}

func (s *simulation) node(id ids.NodeID) *node { return s.nodes[id-1] }

func (s *simulation) killAll() {
	for _, n := range s.nodes {
		if n.up() {
			n.tasks.kill()
		}
	}
}

// logger returns nil unless the run is logged.
func (n *node) logger() *zap.Logger {
	if n.s.cfg.Log == nil {
		return nil
	}
	return zap.New(logCore{n: n})
}

// logCore adds the log lines of a broker to the log of the simulation.
type logCore struct{ n *node }

func (c logCore) Enabled(zapcore.Level) bool        { return true }
func (c logCore) With([]zapcore.Field) zapcore.Core { return c }
func (c logCore) Sync() error                       { return nil }
func (c logCore) Check(e zapcore.Entry, ce *zapcore.CheckedEntry) *zapcore.CheckedEntry {
	return ce.AddCore(e, c)
}

func (c logCore) Write(e zapcore.Entry, fields []zapcore.Field) error {
	m := zapcore.NewMapObjectEncoder()
	for _, f := range fields {
		f.AddTo(m)
	}
	c.n.s.note("broker %d: %s %v", c.n.id, e.Message, m.Fields)
	return nil
}
