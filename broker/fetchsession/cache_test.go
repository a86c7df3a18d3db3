package fetchsession

import (
	"errors"
	"math"
	"slices"
	"testing"

	"github.com/gregorbroker/gregor/broker/wait"
	"github.com/gregorbroker/gregor/internal/fair"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// client is the client side of the protocol.
type client struct {
	t         *testing.T
	c         *Cache
	id, epoch int32
}

func parts(n ...int32) (out []Partition) {
	for _, i := range n {
		out = append(out, Partition{Key: Key{Name: "t", Partition: i}, MaxBytes: 100, HighWatermark: ids.NoOffset})
	}
	return out
}

// fetch sends one request, and returns the partitions in the response, in order. It calls results() to
// get the result of reading each partition.
func (cl *client) fetch(req Request, results func(Partition) Result) []int32 {
	cl.t.Helper()
	req.ID, req.Epoch = cl.id, cl.epoch
	f, err := cl.c.Open(&req)
	if err != nil {
		cl.t.Fatal(err)
	}
	var rs []Result
	for _, p := range f.Partitions {
		rs = append(rs, results(p))
	}
	include := make([]bool, len(rs))
	id, err := f.Reply(rs, include)
	if err != nil {
		cl.t.Fatal(err)
	}
	cl.id, cl.epoch = id, nextEpoch(cl.epoch)
	var sent []int32
	for i, p := range f.Partitions {
		if include[i] {
			sent = append(sent, p.Partition)
		}
	}
	return sent
}

func equal(a []int32, b ...int32) bool {
	if len(a) != len(b) {
		return false
	}
	for i := range a {
		if a[i] != b[i] {
			return false
		}
	}
	return true
}

func nothing(Partition) Result { return Result{HighWatermark: 5} }

func newClient(t *testing.T, slots int) (*client, *int64) {
	now := new(int64)
	return &client{t: t, c: New(slots, func() int64 { return *now })}, now
}

func TestIncrementalSendsOnlyChanges(t *testing.T) {
	cl, _ := newClient(t, 10)
	if got := cl.fetch(Request{Partitions: parts(0, 1, 2)}, nothing); !equal(got, 0, 1, 2) || cl.id == 0 {
		t.Fatalf("full fetch sent %v in session %d", got, cl.id)
	}
	if got := cl.fetch(Request{}, nothing); len(got) != 0 {
		t.Fatalf("nothing has changed, sent %v", got)
	}
	// Partition 0 has records. It is in the response, and moves to the end of the order.
	withRecords := func(p Partition) Result { return Result{HighWatermark: 5, Bytes: 10 * int(1-min(p.Partition, 1))} }
	if got := cl.fetch(Request{}, withRecords); !equal(got, 0) {
		t.Fatalf("sent %v", got)
	}
	everything := func(Partition) Result { return Result{HighWatermark: 6, Bytes: 1} }
	if got := cl.fetch(Request{}, everything); !equal(got, 1, 2, 0) {
		t.Fatalf("order %v: the partition that returned records last must be at the end", got)
	}
	// Remove partition 1 and add partition 3. A new partition is always in the response.
	if got := cl.fetch(Request{Partitions: parts(3), Forgotten: []Key{{Name: "t", Partition: 1}}}, func(p Partition) Result { return Result{HighWatermark: 6} }); !equal(got, 3) {
		t.Fatalf("sent %v", got)
	}
	failed := func(p Partition) Result {
		return Result{HighWatermark: ids.NoOffset, LogStart: ids.NoOffset, Error: p.Partition == 2}
	}
	cl.fetch(Request{}, failed)
	if got := cl.fetch(Request{}, func(p Partition) Result { return Result{HighWatermark: 6} }); !equal(got, 2, 0, 3) {
		t.Fatalf("sent %v after the end of an error", got)
	}
}

// Each test case changes one value of a partition's result. The response must then contain the
// partition.
func TestWhatCountsAsAChange(t *testing.T) {
	cl, _ := newClient(t, 10)
	told := Result{HighWatermark: 5, LogStart: 1, Topic: "t"}
	cl.fetch(Request{Partitions: parts(0)}, func(Partition) Result { return told })
	for name, r := range map[string]Result{
		"records":            {HighWatermark: 5, LogStart: 1, Bytes: 1},
		"an error":           {HighWatermark: 5, LogStart: 1, Error: true},
		"the high watermark": {HighWatermark: 6, LogStart: 1},
		"the log's start":    {HighWatermark: 5, LogStart: 2},
		"a log that differs": {HighWatermark: 5, LogStart: 1, Notable: true},
	} {
		if got := cl.fetch(Request{}, func(Partition) Result { return r }); len(got) != 1 {
			t.Errorf("%s: sent %v", name, got)
		}
		again := cl.fetch(Request{}, func(Partition) Result { return told })
		if changed := r.Error || r.Notable || r.HighWatermark != told.HighWatermark || r.LogStart != told.LogStart; (len(again) == 1) != changed {
			t.Errorf("after %s: sent %v", name, again)
		}
	}
	if got := cl.fetch(Request{}, func(Partition) Result { return told }); len(got) != 0 {
		t.Errorf("nothing has changed: sent %v", got)
	}
	next := parts(0)
	next[0].CurrentEpoch = 1
	if got := cl.fetch(Request{Partitions: next}, func(Partition) Result { return told }); len(got) != 1 {
		t.Errorf("after a change of the leader epoch: sent %v", got)
	}
}

// The session keeps the name of a topic, even if the client sends the partition again.
func TestTopicNameIsKept(t *testing.T) {
	cl, _ := newClient(t, 10)
	var seen []string
	look := func(name string) func(Partition) Result {
		return func(p Partition) Result {
			seen = append(seen, p.Topic)
			return Result{Topic: name}
		}
	}
	cl.fetch(Request{Partitions: parts(0)}, look(""))
	cl.fetch(Request{}, look("t"))
	cl.fetch(Request{Partitions: parts(0)}, look("t"))
	if !slices.Equal(seen, []string{"", "", "t"}) {
		t.Errorf("%q", seen)
	}
}

func TestErrors(t *testing.T) {
	cl, _ := newClient(t, 10)
	cl.fetch(Request{Partitions: parts(0)}, nothing)
	for _, c := range []struct {
		r    Request
		want error
	}{
		{Request{ID: cl.id + 1, Epoch: 1}, ErrNotFound},
		{Request{ID: cl.id, Epoch: 7}, ErrEpoch},
		{Request{ID: cl.id, Epoch: 1, UsesIDs: true}, ErrTopicID},
	} {
		if _, err := cl.c.Open(&c.r); !errors.Is(err, c.want) {
			t.Errorf("%+v: %v, want %v", c.r, err, c.want)
		}
	}
	// A repeated request is processed before the reply to the first request.
	first, err := cl.c.Open(&Request{ID: cl.id, Epoch: 1})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := cl.c.Open(&Request{ID: cl.id, Epoch: 2}); err != nil {
		t.Fatal(err)
	}
	if _, err := first.Reply(make([]Result, 1), make([]bool, 1)); !errors.Is(err, ErrEpoch) {
		t.Fatalf("late reply: %v", err)
	}
}

func TestClose(t *testing.T) {
	cl, _ := newClient(t, 10)
	cl.fetch(Request{Partitions: parts(0)}, nothing)
	if got := cl.fetch(Request{Forgotten: []Key{{Name: "t"}}}, nothing); len(got) != 0 || cl.id != 0 {
		t.Fatalf("a session without partitions was not closed: %v %d", got, cl.id)
	}
	cl.id, cl.epoch = 0, 0
	cl.fetch(Request{Partitions: parts(0)}, nothing)
	id := cl.id
	cl.epoch = finalEpoch
	if got := cl.fetch(Request{Partitions: parts(4)}, nothing); !equal(got, 4) || cl.id != 0 {
		t.Fatalf("final epoch: %v, session %d", got, cl.id)
	}
	if _, err := cl.c.Open(&Request{ID: id, Epoch: 1}); !errors.Is(err, ErrNotFound) {
		t.Fatalf("closed session: %v", err)
	}
}

func TestEviction(t *testing.T) {
	open := func(c *Cache, privileged bool, n int) int32 {
		f, err := c.Open(&Request{Privileged: privileged, Partitions: parts(make([]int32, 0)...)})
		if err != nil {
			t.Fatal(err)
		}
		for i := range n {
			f.Partitions = append(f.Partitions, Partition{Key: Key{Name: "t", Partition: int32(i)}})
		}
		id, _ := f.Reply(make([]Result, n), make([]bool, n))
		return id
	}
	now := int64(0)
	c := New(2, func() int64 { return now })
	small, large := open(c, false, 1), open(c, false, 3)
	if open(c, false, 2) != 0 {
		t.Fatal("a consumer's session has replaced a recent one")
	}
	follower := open(c, true, 1)
	if follower == 0 || c.sessions[small] != nil {
		t.Fatal("a follower did not replace the smallest consumer session")
	}
	now = staleAfter + 1
	c.sessions[large].lastUsed, c.sessions[follower].lastUsed = now, now
	if open(c, false, 3) != 0 {
		t.Fatal("an old session was replaced by one that is not larger")
	}
	bigger := open(c, false, 4)
	if bigger == 0 || c.sessions[large] != nil {
		t.Fatal("an old session was not replaced by a larger one")
	}
	now += staleAfter + 1
	c.sessions[bigger].lastUsed = now
	if open(c, false, 1) == 0 || c.sessions[follower] != nil {
		t.Fatal("a stale session was not replaced")
	}
	if n, _ := c.Len(); n != 2 || c.evicted != 3 {
		t.Fatalf("%d sessions, %d evicted", n, c.evicted)
	}
}

// The number of partitions in all sessions is limited. A client that exceeds the limit gets
// no session. Closing a session, or removing partitions from it, makes space for others.
func TestPartitionLimit(t *testing.T) {
	a, now := newClient(t, 10)
	a.c.partitionLimit = 5
	b := &client{t: t, c: a.c}
	a.fetch(Request{Partitions: parts(0, 1, 2)}, nothing)
	if got := b.fetch(Request{Partitions: parts(0, 1, 2)}, nothing); len(got) != 3 || b.id != 0 {
		t.Fatalf("sent %v in session %d", got, b.id)
	}
	b.epoch = 0
	if b.fetch(Request{Partitions: parts(0, 1)}, nothing); b.id == 0 {
		t.Fatal("no session although there is space")
	}
	if _, err := a.c.Open(&Request{ID: a.id, Epoch: a.epoch, Partitions: parts(3)}); !errors.Is(err, ErrNotFound) {
		t.Fatalf("a session that grows beyond the limit: %v", err)
	}
	a.id, a.epoch = 0, 0
	a.fetch(Request{Partitions: parts(0, 1, 2)}, nothing)
	a.fetch(Request{Partitions: parts(3), Forgotten: []Key{{Name: "t", Partition: 1}}}, nothing) // replaces one partition by another
	b.epoch = finalEpoch
	b.fetch(Request{}, nothing)
	if sessions, partitions := a.c.Len(); sessions != 1 || partitions != 3 || a.id == 0 {
		t.Fatalf("%d sessions of %d partitions", sessions, partitions)
	}
	a.fetch(Request{Forgotten: []Key{{Name: "t"}, {Name: "t", Partition: 2}, {Name: "t", Partition: 3}}}, nothing)
	if _, partitions := a.c.Len(); partitions != 0 {
		t.Fatalf("%d partitions left", partitions)
	}
	a.id, a.epoch, b.id, b.epoch = 0, 0, 0, 0
	a.fetch(Request{Partitions: parts(0, 1, 2)}, nothing)
	*now += staleAfter + 1
	b.fetch(Request{Partitions: parts(0, 1, 2)}, nothing)
	if sessions, partitions := a.c.Len(); b.id == 0 || sessions != 1 || partitions != 3 {
		t.Fatalf("a stale session was not evicted: %d sessions with %d partitions", sessions, partitions)
	}
}

func TestDuplicatesAndWrap(t *testing.T) {
	in := parts(1, 2, 1)
	in[2].Offset = 9
	out := dedupe(in)
	if len(out) != 2 || out[0].Partition != 1 || out[0].Offset != 9 {
		t.Fatalf("%+v", out)
	}
	if nextEpoch(math.MaxInt32) != 1 || nextEpoch(finalEpoch) != finalEpoch || nextEpoch(0) != 1 {
		t.Fatal("epochs")
	}
}

// A follower's fetch normally reads only the partitions that have changed. If the last read of all
// partitions was more than readAllAfter ms ago, the fetch reads all partitions.
func TestFollowersReadWhatChanged(t *testing.T) {
	cl, now := newClient(t, 10)
	lists, began := make([]wait.List, 3), *now
	looked := func(req Request) (out []int32) {
		t.Helper()
		req.ID, req.Epoch, req.Privileged = cl.id, cl.epoch, true
		f, err := cl.c.Open(&req)
		if err != nil {
			t.Fatal(err)
		}
		if due := *now-began > readAllAfter; f.ReadsAll != due {
			t.Errorf("ReadsAll is %v after %d ms", f.ReadsAll, *now-began)
		}
		for i, p := range f.Partitions {
			out = append(out, p.Partition)
			if f.Watches() {
				f.Follow(i, &lists[p.Partition])
			}
		}
		if cl.id, err = f.Reply(make([]Result, len(out)), make([]bool, len(out))); err != nil {
			t.Fatal(err)
		}
		cl.epoch = nextEpoch(cl.epoch)
		return out
	}
	looked(Request{Partitions: parts(0, 1, 2)})
	for i, step := range []struct {
		before func()
		req    Request
		want   []int32
	}{
		{nil, Request{}, []int32{0, 1, 2}}, // the first incremental fetch of the session
		{nil, Request{}, nil},
		{func() { lists[1].Wake(1, wait.LogEnd, false) }, Request{}, []int32{1}},
		{nil, Request{Partitions: parts(2)}, []int32{2}},
		{func() { lists[1].WakeAll() }, Request{Forgotten: []Key{{Name: "t", Partition: 1}}}, nil},
		{func() { *now += readAllAfter + 1 }, Request{}, []int32{0, 2}},
	} {
		if step.before != nil {
			step.before()
		}
		if got := looked(step.req); !equal(got, step.want...) {
			t.Errorf("step %d: read %v, want %v", i, got, step.want)
		}
	}
}

// A consumer with many partitions reads only those that have changed, but all of them soon, and it never answers early for that.
func TestLargeConsumersReadWhatChanged(t *testing.T) {
	cl, now := newClient(t, 10)
	lists := make([]wait.List, fewPartitions+1)
	reads := func(named ...int32) int {
		f, err := cl.c.Open(&Request{ID: cl.id, Epoch: cl.epoch, Partitions: parts(named...)})
		if err != nil || f.ReadsAll {
			t.Fatal(err, f)
		}
		for i, p := range f.Partitions {
			if f.Watches() {
				f.Follow(i, &lists[p.Partition])
			}
		}
		cl.id, _ = f.Reply(make([]Result, len(f.Partitions)), make([]bool, len(f.Partitions)))
		cl.epoch++
		return len(f.Partitions)
	}
	var got []int32
	for p := range int32(fewPartitions) {
		reads(p)
	}
	for _, before := range []func() []int32{
		func() []int32 { return nil },
		func() []int32 { return []int32{fewPartitions} },
		func() []int32 { return nil },
		func() []int32 { lists[3].Wake(1, wait.HighWatermark, false); return []int32{5} },
		func() []int32 { *now += consumerReadsAllAfter; return nil },
	} {
		got = append(got, int32(reads(before()...)))
	}
	if !equal(got, fewPartitions, fewPartitions+1, 0, 2, fewPartitions+1) {
		t.Errorf("partitions read: %v", got)
	}
	cl.epoch = finalEpoch
	if reads(); lists[3].Len() != 0 {
		t.Error("a closed session is still in the list of a partition")
	}
}

func TestFollowerReplacesConsumersAtThePartitionLimit(t *testing.T) {
	consumer, _ := newClient(t, 10)
	consumer.c.FitInto(5 * partitionBytes)
	first, second := &client{t: t, c: consumer.c}, &client{t: t, c: consumer.c}
	consumer.fetch(Request{Partitions: parts(0, 1, 2)}, nothing)
	first.fetch(Request{Privileged: true, Partitions: parts(0, 1, 2)}, nothing)
	second.fetch(Request{Privileged: true, Partitions: parts(0, 1, 2)}, nothing)
	if sessions, _ := consumer.c.Len(); sessions != 1 || first.id == 0 || second.id != 0 {
		t.Errorf("%d sessions; the followers have %d and %d", sessions, first.id, second.id)
	}
}

func TestOneApplicationCannotKeepTheWholeCache(t *testing.T) {
	for _, limit := range []struct{ slots, partitions int }{{10, 100}, {100, 10}} {
		first, _ := newClient(t, limit.slots)
		first.c.FitInto(int64(limit.partitions) * partitionBytes)
		open := func(name string) (sessions int) {
			for range 20 {
				cl := &client{t: t, c: first.c}
				cl.fetch(Request{Owner: fair.Owner{Client: name}, Partitions: parts(0)}, nothing)
				if cl.id != 0 {
					sessions++
				}
			}
			return sessions
		}
		if bulk, shop, again := open("bulk"), open("shop"), open("bulk"); bulk != 10 || shop != 5 || again != 0 {
			t.Errorf("%+v: bulk got %d sessions, then shop %d, then bulk %d", limit, bulk, shop, again)
		}
	}
}
