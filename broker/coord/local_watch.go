package coord

import (
	"sync"
	"time"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// localCheckInterval is long, because a partition with a working disk ends its calls by itself when it gets another leader.
const localCheckInterval = time.Second

// localWatch is a leaderWatch for a call within this broker. If the partition's disk hangs, the call never ends, not even after
// the directory has failed.
type localWatch struct {
	mu    sync.Mutex
	timer *time.Timer // nil after the watch has ended
}

// watchLocal calls moved() if the partition is deleted or another broker leads it before stop is called.
func watchLocal(img func() *image.Image, self ids.NodeID, tp ids.TopicPartition, moved func()) *localWatch {
	w := &localWatch{}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.timer = time.AfterFunc(localCheckInterval, func() {
		if p := img().Topics.Partition(tp); p != nil && (p.Leader == self || p.Leader == ids.NoNode) {
			w.checkLater()
		} else if w.stop() {
			moved()
		}
	})
	return w
}

func (w *localWatch) checkLater() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.timer != nil {
		w.timer.Reset(localCheckInterval)
	}
}

// stop returns false if the partition has moved. The result of the call must then be ignored.
func (w *localWatch) stop() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.timer == nil {
		return false
	}
	w.timer.Stop()
	w.timer = nil
	return true
}
