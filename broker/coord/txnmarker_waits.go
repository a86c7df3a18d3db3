package coord

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/protocol/extensions"
)

// markerWarningInterval is the shortest time between two warnings about markers that wait.
const markerWarningInterval = time.Minute

// WaitingMarkers returns the number of markers that are not written yet, and for how long the oldest has waited.
func (t *Transactions) WaitingMarkers() (count int, longest time.Duration) {
	for _, v := range t.markers.tasks.Range {
		task := v.(*markerTask)
		count, longest = count+len(task.unmarked()), max(longest, time.Since(task.began))
	}
	return count, longest
}

// Describe is like txn.Service.Describe. It adds extensions.MarkerWaitTag if markers have failed or are slow.
func (t *Transactions) Describe(id string, reply func(kmsg.DescribeTransactionsResponseTransactionState)) {
	t.Service.Describe(id, func(s kmsg.DescribeTransactionsResponseTransactionState) {
		if v, ok := t.markers.tasks.Load(id); ok && s.ErrorCode == 0 {
			task := v.(*markerTask)
			if waited := time.Since(task.began); waited > time.Second || task.failure.Load() != nil {
				since := t.markers.now().Add(-waited).UnixMilli()
				extensions.MarkerWaitTag.Set(&s.UnknownTags, extensions.MarkerWait{SinceMs: since, Cause: task.cause()})
			}
		}
		reply(s)
	})
}

func (t *markerTask) cause() string {
	if err := t.failure.Load(); err != nil {
		return fmt.Sprint(*err)
	}
	return "the leader or its followers do not answer"
}

// warnIfLate logs that the task has waited for long, unless the writer has logged this recently.
func (t *markerTask) warnIfLate() {
	waited := time.Since(t.began)
	if last := t.w.warned.Load(); waited < extensions.LongMarkerWait || last != nil && time.Since(*last) < markerWarningInterval || !t.w.warned.CompareAndSwap(last, new(time.Now())) {
		return
	}
	left := t.unmarked()
	t.w.logger.Warn("Pending transaction markers block the producer and read_committed consumers; "+
		"the partitions need enough in-sync replicas and a leader that this broker can reach",
		zap.String("transactional_id", t.id), zap.Stringers("partitions", left[:min(len(left), 5)]), zap.Duration("waited", waited), zap.String("cause", t.cause()))
}
