package partlog

import (
	"fmt"
	"testing"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/segment"
)

// A follower of Apache Kafka that appends these four batches at once stores 3 as the last stable offset of the first
// abort, although the same producer's next transaction begins at 2.
func TestLastStableOffsetOfKafkasFollowerHidesNoAbort(t *testing.T) {
	env := quietEnv()
	env.Warn = func(_ ids.TopicPartition, message string, err error) { t.Errorf("%s: %v", message, err) }
	l := mustOpen(t, testOptions(dataDisk(t), env, tieredConfig()))
	begin := func(producer batch.Producer) {
		data := makeBatch(1, testNow, 5, 1, batch.Options{Producer: &producer, Transactional: true})
		_, err := l.AppendAsLeader(data, 1, Client, testNow, nil)
		must(t, err)
	}
	abort := func(epoch int16) {
		_, err := l.AppendAsLeader(marker(1, epoch, false), 1, Coordinator, testNow, nil)
		must(t, err)
	}
	wantAborted := func(want string) {
		t.Helper()
		if aborted, err := l.AbortedTxns(nil, 0, 3); err != nil || fmt.Sprint(aborted) != want {
			t.Errorf("the aborted transactions are %v, want %s: %v", aborted, want, err)
		}
	}
	begin(batch.Producer{ID: 1})
	abort(0)
	begin(batch.Producer{ID: 1, Epoch: 1})
	begin(batch.Producer{ID: 2})
	l = afterStop(t, l, func() {
		entry := segment.AppendAbortedTxn(nil, segment.AbortedTxn{ProducerID: 1, Last: 1, LastStable: 3})
		must(t, writeFile(l.dir.FS, l.dir.Path+"/"+segment.FileName(0, segment.TxnSuffix), entry, true))
	})
	wantAborted("[{1 0}]")
	abort(1)
	wantAborted("[{1 0} {1 2}]")
}
