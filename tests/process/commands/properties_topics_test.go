package commands

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/rig"
)

// With log.cleaner.io.buffer.size=1, the log cleaner reads each batch separately, and it reads each batch twice.
func TestCleanerReadsIntoItsBuffer(t *testing.T) {
	t.Parallel()
	data, now, batches := t.TempDir(), time.Now(), 50
	b := rig.StartBroker(t, "log.dirs="+data, "log.cleaner.backoff.ms=10", "log.cleaner.io.buffer.size=1")
	reads := func() (n int) {
		text, err := os.ReadFile(fmt.Sprintf("/proc/%d/io", b.PID()))
		if err != nil {
			t.Skip("the system does not count the reads of a process: ", err)
		}
		_, after, _ := strings.Cut(string(text), "syscr: ")
		if _, err := fmt.Sscan(after, &n); err != nil {
			t.Fatalf("%v in %q", err, text)
		}
		return n
	}
	write := func(key int, at time.Time) {
		t.Helper()
		if err := b.Client.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Key: fmt.Append(nil, key), Timestamp: at}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	b.CreateWith("t", "cleanup.policy=compact", "segment.ms=600000")
	for i := range batches {
		write(i, now)
	}
	before := reads()
	write(0, now.Add(20*time.Minute)) // begins a new segment, so that the first one is cleaned
	rig.AwaitFile(t, data+"/cleaner-offset-checkpoint", fmt.Sprintf(`(?m)^t 0 %d$`, batches))
	if n := reads() - before; n < 2*batches {
		t.Errorf("%d reads for %d batches", n, batches)
	}
}
