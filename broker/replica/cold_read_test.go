package replica

import (
	"testing"
	"time"

	"github.com/gregorbroker/gregor/broker/wait"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// uncachedFS never has a page in the page cache, like a file system with a cache of its own.
type uncachedFS struct{ vfs.FS }

type uncachedFile struct{ vfs.File }

func (u uncachedFS) OpenFile(name string, flag int) (vfs.File, error) {
	f, err := u.FS.OpenFile(name, flag)
	if err != nil {
		return nil, err
	}
	return uncachedFile{f}, nil
}

func (uncachedFile) Cached(int64, int64) int64 { return 0 }

func TestRecordsThatStayColdAreReadAfterOneLoad(t *testing.T) {
	w := newWorld(t)
	if err := w.logs.Close(1, nil); err != nil {
		t.Fatal(err)
	}
	w.fs = uncachedFS{w.fs}
	w.open()
	w.create("t", 1, 1, 2, 1)
	p := mustGet(t, w.m)
	if _, err := (&Following{Partition: p}).Replicate(batchAt(0), 1, 0, 0); err != nil {
		t.Fatal(err)
	}
	o := ReadOptions{MaxBytes: 1000, AnyReplica: true, LastFetchedEpoch: ids.NoEpoch, SkipCold: true}
	read := func(what string, wantLoad bool) ReadResult {
		res, err := p.Read(o)
		res.Load(p, &o, o.MaxBytes)
		res.Slice.Release()
		if err != nil || res.Pending != wantLoad || (res.Slice.Len == 0) != wantLoad {
			t.Fatalf("%s: %+v, %v; want a load instead of records: %v", what, res, err, wantLoad)
		}
		return res
	}
	read("a recent record", false)
	for range 2 {
		w.logs.Tick(w.m.opts.Clock(), w.m.Committed)
	}
	res := read("an old record", true)
	woken := make(chan wait.Reason)
	waiter := wait.New(1, func(why wait.Reason) { woken <- why })
	p.Waiters.Add(waiter, wait.Loaded, func() bool { return p.Moved(&o, &res) })
	waiter.Start(time.Minute)
	if <-woken == wait.Deadline {
		t.Fatal("the load has not woken the reader")
	}
	read("after the load", false)
}
