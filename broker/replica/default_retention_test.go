package replica

import (
	"strconv"
	"testing"
)

func TestDefaultRetentionStartsBesideOtherChanges(t *testing.T) {
	const weekMs = 7 * 24 * 3600 * 1000
	for changes := range int64(20) {
		w := newWorld(t)
		started := make(chan struct{})
		options := w.m.opts
		options.DefaultRetention = started
		w.m = New(options)
		w.create("t", 1, 1, 1)
		w.alter("t", "retention.bytes", "0")
		w.mustAppend(tp("t", 0), 1)
		p, _ := w.m.Get(tp("t", 0))
		if got := p.log.Load().Config().RetentionMs; got != -1 {
			t.Fatalf("the suspended retention is %d ms", got)
		}

		w.m.workers.Go(w.m.awaitDefaultRetention)
		close(started)
		for n := range changes {
			w.alter("t", "retention.bytes", strconv.FormatInt(n+1, 10))
		}
		w.m.workers.Wait()
		if c := p.log.Load().Config(); c.RetentionMs != weekMs || c.RetentionBytes != changes {
			t.Fatalf("after %d changes, the retention is %d ms and %d bytes", changes, c.RetentionMs, c.RetentionBytes)
		}
	}
}
