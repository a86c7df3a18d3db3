package vfs

import (
	"os"
	"path/filepath"
	"runtime/metrics"
	"testing"
	"time"

	"github.com/gregorbroker/gregor/internal/netpoll"
)

func goroutinesCreated() uint64 {
	created := []metrics.Sample{{Name: "/sched/goroutines-created:goroutines"}}
	metrics.Read(created)
	return created[0].Value.Uint64()
}

// netpoll.HandOff starts a goroutine.
func TestSlowFileHandsOffTheNetwork(t *testing.T) {
	f, err := osFS{}.OpenFile(filepath.Join(t.TempDir(), "f"), os.O_RDWR|os.O_CREATE)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	slow := netpoll.Begin(f.(osFile).Fd(), 1)
	time.Sleep(time.Millisecond) // like a read that waits for the disk
	slow.End()
	one, before := make([]byte, 1), goroutinesCreated()
	_, errWrite := f.WriteAt(one, 0)
	_, errRead := f.ReadAt(one, 0)
	errSync := f.Sync()
	if n := goroutinesCreated() - before; n < 3 || errWrite != nil || errRead != nil || errSync != nil {
		t.Errorf("%d hand-offs, want 3; write: %v, read: %v, sync: %v", n, errWrite, errRead, errSync)
	}
}
