package maintenance

import (
	"fmt"
	"runtime"
	"sync/atomic"
	"testing"

	"github.com/gregorbroker/gregor/broker/replica/disks"
	"github.com/gregorbroker/gregor/broker/replica/workers"
	"github.com/gregorbroker/gregor/broker/tasks"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/storage/compact"
	"github.com/gregorbroker/gregor/storage/logdir"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/vfs"
)

func TestCleanerSettings(t *testing.T) {
	for key, value := range map[string]string{"log.cleaner.enable": "false", "log.cleaner.threads": "0"} {
		v, err := configs.Resolve(map[string]string{"node.id": "1", "process.roles": "broker", "controller.listener.names": "C", key: value})
		if err != nil || CleanerEnabled(v) {
			t.Error(key, err)
		}
	}
	v, _ := configs.Resolve(map[string]string{"node.id": "1", "process.roles": "broker"})
	if want := (compact.Limits{MaxKeys: 5033164, MaxSlots: 5592405, Buffer: 262144}); !CleanerEnabled(v) || cleanerLimits(v) != want {
		t.Error("defaults", CleanerEnabled(v), cleanerLimits(v))
	}
	v, _ = configs.Resolve(map[string]string{"node.id": "1", "process.roles": "broker", "log.cleaner.threads": "4",
		"log.cleaner.dedupe.buffer.size": "2400", "log.cleaner.io.buffer.load.factor": "0.5", "log.cleaner.io.buffer.size": "8000"})
	if want := (compact.Limits{MaxKeys: 12, MaxSlots: 25, Buffer: 1000}); cleanerLimits(v) != want {
		t.Error("a thread's share", cleanerLimits(v))
	}
}

// A change of log.cleaner.threads takes effect at once, whether the new value is higher or lower.
func TestCleanerThreads(t *testing.T) {
	fs := vfs.NewMem()
	if err := fs.MkdirAll("/data"); err != nil {
		t.Fatal(err)
	}
	meta := logdir.MetaProperties{Version: 1, ClusterID: "c", NodeID: 1, HasNodeID: true, DirectoryID: [16]byte{1: 1}}
	if err := logdir.WriteMeta(fs, "/data", meta); err != nil {
		t.Fatal(err)
	}
	clock := func() int64 { return 1_700_000_000_000 }
	env := &partlog.Env{Clock: clock}
	logs, err := logdir.Open(logdir.Options{FS: fs, Dirs: []string{"/data"}, Env: env, ClusterID: "c", NodeID: 1})
	if err != nil {
		t.Fatal(err)
	}
	var values atomic.Pointer[configs.Values]
	var changed atomic.Pointer[chan struct{}]
	changed.Store(new(make(chan struct{})))
	set := func(threads string) {
		t.Helper()
		v, err := configs.Resolve(map[string]string{"node.id": "1", "process.roles": "broker",
			"controller.listener.names": "C", "log.cleaner.backoff.ms": "3600000", "log.cleaner.threads": threads})
		if err != nil {
			t.Fatal(err)
		}
		values.Store(v)
		close(*changed.Swap(new(make(chan struct{}))))
	}
	group := workers.NewGroup(tasks.Goroutines{})
	c := NewCleaner(CleanerOptions{Logs: logs, Disks: disks.New(disks.Options{Logs: logs}), Workers: group,
		Clock: clock, Config: values.Load, ConfigChanged: func() <-chan struct{} { return *changed.Load() }})
	set("1")
	c.Start()
	for _, n := range []int32{3, 1, 2} {
		for set(fmt.Sprint(n)); c.running.Load() != n; {
			runtime.Gosched()
		}
	}
	group.Stop()
	group.Wait()
}
