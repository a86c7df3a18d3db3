package follower

import (
	"errors"
	"sync/atomic"
	"testing"

	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/logdir"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/vfs"
)

const startMs = 1_700_000_000_000

// world is broker 1 on an in-memory file system. The tests write its metadata. It starts no fetchers unless a test sets
// DialBroker.
type world struct {
	t        *testing.T
	fs       vfs.FS
	m        *replica.Manager
	fetchers *Manager
	img      *image.Image
	late     atomic.Int64 // added to the clock, in ms
}

func newWorld(t *testing.T) *world { return newWorldOn(t, vfs.NewMem()) }

func newWorldOn(t *testing.T, fs vfs.FS) *world {
	w := &world{t: t, fs: fs, img: image.Empty()}
	meta := logdir.MetaProperties{Version: 1, ClusterID: "c", NodeID: 1, HasNodeID: true,
		DirectoryID: ids.DirectoryID{1: 1, 15: 200}}
	if err := errors.Join(fs.MkdirAll("/data"), logdir.WriteMeta(fs, "/data", meta)); err != nil {
		t.Fatal(err)
	}
	clock := func() int64 { return startMs + w.late.Load() }
	env := &partlog.Env{Clock: clock, ProducerExpirationMs: 1 << 40, Random: func(int64) int64 { return 0 }}
	logs, err := logdir.Open(logdir.Options{FS: fs, Dirs: []string{"/data"}, Env: env, ClusterID: "c", NodeID: 1})
	if err != nil {
		t.Fatal(err)
	}
	values, _ := configs.Resolve(map[string]string{"node.id": "1", "process.roles": "broker", "gregor.fsync.enable": "false"})
	w.m = replica.New(replica.Options{Node: 1, FS: fs, Logs: logs, Clock: clock, Broker: values,
		NewFetchers: func(h replica.Host) replica.Fetchers {
			w.fetchers = New(h, 0)
			return w.fetchers
		}})
	return w
}

func (w *world) apply(recs ...records.Record) {
	w.t.Helper()
	d := w.advance(recs...)
	w.m.Apply(d, w.img)
}

// advance changes the image, and returns the change for the broker.
func (w *world) advance(recs ...records.Record) *image.Delta {
	w.t.Helper()
	d := image.NewDelta(w.img)
	for _, r := range recs {
		if err := d.Replay(r); err != nil {
			w.t.Fatal(err)
		}
	}
	w.img = d.Apply(image.Provenance{Last: ids.OffsetAndEpoch{Offset: w.img.Provenance.Last.Offset + 1}})
	return d
}

func idOf(name string, gen byte) ids.TopicID {
	id := ids.TopicID{6: 0x40, 8: 0x80, 9: gen}
	copy(id[10:], name)
	return id
}

func (w *world) create(name string, gen byte, parts int, isr ...ids.NodeID) {
	w.t.Helper()
	recs := []records.Record{&records.TopicRecord{Name: name, TopicID: idOf(name, gen)}}
	for i := range parts {
		recs = append(recs, &records.PartitionRecord{PartitionID: int32(i), TopicID: idOf(name, gen), Replicas: isr, ISR: isr, Leader: isr[0],
			Directories: make([]ids.DirectoryID, len(isr))})
	}
	w.apply(recs...)
}

// lead sets the leader and the ISR of partition 0.
func (w *world) lead(name string, gen byte, leader ids.NodeID, isr ...ids.NodeID) {
	w.apply(&records.PartitionChangeRecord{TopicID: idOf(name, gen), Leader: leader, ISR: isr, LeaderRecoveryState: -1})
}

// names returns the names in the data directory.
func (w *world) names() (out []string) {
	entries, err := w.fs.ReadDir("/data")
	if err != nil {
		w.t.Fatal(err)
	}
	for _, e := range entries {
		out = append(out, e.Name)
	}
	return out
}

func tp(name string, i int32) ids.TopicPartition {
	return ids.TopicPartition{Topic: name, Partition: i}
}

func (w *world) alter(topic, key, value string) {
	w.apply(&records.ConfigRecord{ResourceType: image.TopicResource, ResourceName: topic, Name: key, Value: &value})
}

func mustGet(t *testing.T, m *replica.Manager) *replica.Partition {
	p, err := m.Get(tp("t", 0))
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func logOf(p *replica.Partition) *partlog.Log { return (&replica.Following{Partition: p}).Log() }
