package follower

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/vfs"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// batchAt returns a batch with one record, encoded as a leader sends it.
func batchAt(offset ids.Offset) []byte {
	b := batch.NewBuilder(batch.Options{})
	b.Append(startMs, nil, []byte("value"), nil)
	v, err := b.Bytes()
	if err != nil {
		panic(err)
	}
	v.SetBaseOffset(offset)
	v.SetLeaderEpoch(0)
	return v
}

// fetched returns a fetch response that contains records of partition 0 of topic t.
func fetched(session int32, records []byte) *kmsg.FetchResponse {
	part := kmsg.NewFetchResponseTopicPartition()
	part.RecordBatches = records
	topic := kmsg.NewFetchResponseTopic()
	topic.TopicID, topic.Partitions = idOf("t", 1), []kmsg.FetchResponseTopicPartition{part}
	resp := kmsg.NewPtrFetchResponse()
	resp.SessionID, resp.Topics = session, []kmsg.FetchResponseTopic{topic}
	return resp
}

// After an error the fetcher continues at the log end, not at the offset of the failed request: the
// records may have been appended despite the error. It waits before that, also if the leader has created no
// session.
func TestFetcherContinuesAtTheLogEndAfterAnError(t *testing.T) {
	for _, session := range []int32{7, 0} {
		t.Run(fmt.Sprint("session ", session), func(t *testing.T) { continueAfterAnError(t, session) })
	}
}

func continueAfterAnError(t *testing.T, session int32) {
	w := newWorld(t)
	w.create("t", 1, 1, 2, 1)
	p, err := w.m.Get(tp("t", 0))
	if err != nil {
		t.Fatal(err)
	}
	f := newFetcher(w.fetchers, 2)
	f.add(p, 0)
	now := w.fetchers.Monotonic()
	offset := func(req *kmsg.FetchRequest) int64 {
		t.Helper()
		if req == nil || len(req.Topics) != 1 || len(req.Topics[0].Partitions) != 1 {
			t.Fatalf("request %+v", req)
		}
		return req.Topics[0].Partitions[0].FetchOffset
	}
	req, _ := f.nextRequest(now)
	if at := offset(req); at != 0 {
		t.Fatalf("begins at %d", at)
	}
	if _, err := (&replica.Following{Partition: p, Epoch: 0}).Replicate(batchAt(0), 0, 0, 0); err != nil { // as if the failed request had appended its record
		t.Fatal(err)
	}
	if err := f.handle(fetched(session, batchAt(0))); err != nil {
		t.Fatal(err)
	}
	if req, wait := f.nextRequest(now); req != nil || wait == 0 {
		t.Errorf("does not wait after an error: %+v, %v", req, wait)
	}
	req, _ = f.nextRequest(now + firstBackoff)
	if at := offset(req); at != 1 {
		t.Errorf("continues at %d", at)
	}
}

// The leader reports the same divergence again and again, whether or not the follower has copied records in between.
func TestFetcherPausesIfTruncationsMakeNoProgress(t *testing.T) {
	for name, copies := range map[string]bool{"nothing is removed": false, "the same record is removed": true} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.create("t", 1, 1, 2, 1)
			p, err := w.m.Get(tp("t", 0))
			if err != nil {
				t.Fatal(err)
			}
			f := newFetcher(w.fetchers, 2)
			f.add(p, 0)
			now := w.fetchers.Monotonic()
			answer := func(resp *kmsg.FetchResponse) {
				t.Helper()
				if req, _ := f.nextRequest(now + time.Hour.Milliseconds()); req == nil {
					t.Fatal("the fetcher has given up")
				}
				if err := f.handle(resp); err != nil {
					t.Fatal(err)
				}
			}
			diverges := fetched(7, nil)
			diverges.Topics[0].Partitions[0].DivergingEpoch.Epoch = 0
			diverges.Topics[0].Partitions[0].DivergingEpoch.EndOffset = 1

			answer(fetched(7, batchAt(0)))
			var pauses []time.Duration
			for range 4 {
				if copies {
					answer(fetched(7, batchAt(1)))
				}
				answer(diverges)
				if err := logOf(p).SyncTruncation(); err != nil {
					t.Fatal(err)
				}
				_, wait := f.nextRequest(now)
				pauses = append(pauses, wait)
			}
			if got := fmt.Sprint(pauses); got != "[0s 10ms 20ms 40ms]" {
				t.Errorf("the pauses are %s", got)
			}
		})
	}
}

// Requests do not name followed partitions that have no traffic. The work for a request does not
// depend on the number of such partitions.
func TestIdlePartitionsAreNotNamed(t *testing.T) {
	const idle = 10_000
	w := newWorld(t)
	w.create("t", 1, idle, 2, 1)
	f := newFetcher(w.fetchers, 2)
	w.m.Each(func(p *replica.Partition) bool {
		f.add(p, 0)
		return true
	})
	empty := kmsg.NewPtrFetchResponse()
	empty.SessionID = 7
	exchange := func() (partitions int) {
		req, _ := f.nextRequest(w.fetchers.Monotonic())
		for i := range req.Topics {
			partitions += len(req.Topics[i].Partitions)
		}
		if err := f.handle(empty); err != nil {
			t.Fatal(err)
		}
		return partitions
	}
	first := exchange()
	finishCold(f)
	if second := exchange(); first != maxColdPerRequest || first+second != idle {
		t.Fatalf("the first requests name %d and %d partitions", first, second)
	}
	named := 0
	allocations := testing.AllocsPerRun(10, func() { named += exchange() })
	if named > 0 || allocations > 20 {
		t.Errorf("later requests name %d partitions, with %v allocations each", named, allocations)
	}
}

// If the logs of all partitions cannot be opened, the fetcher tries again soon.
func TestFetcherRetriesToOpenLogs(t *testing.T) {
	disk := vfs.NewFaulty(vfs.NewMem())
	w := newWorldOn(t, disk)
	w.create("t", 1, 1, 2, 1)
	f := newFetcher(w.fetchers, 2)
	f.add(mustGet(t, w.m), 0)
	disk.Set(vfs.Fault{Op: vfs.OpReadDir, Name: "t-0", Err: syscall.EMFILE})
	now := w.fetchers.Monotonic()
	for range 5 {
		req, wait := f.nextRequest(now)
		if req != nil || wait <= 0 {
			t.Fatalf("request %+v, waits %v", req, wait)
		}
		now += wait.Milliseconds()
	}
	disk.Set(vfs.Fault{})
	if req, _ := f.nextRequest(now + 60_000); req == nil {
		t.Error("no request after the logs can be opened")
	}
}

// A response has the first records of many partitions. The fetcher creates only some of their logs before its next
// request, which reports the progress of a busy partition.
func TestFirstRecordsOfManyPartitions(t *testing.T) {
	const parts = 5 * maxColdPerRequest
	w := newWorld(t)
	w.create("t", 1, parts, 2, 1)
	f := newFetcher(w.fetchers, 2)
	w.m.Each(func(p *replica.Partition) bool {
		f.add(p, 0)
		_, err := (&replica.Following{Partition: p}).Open()
		return err == nil
	})
	busy, _ := w.m.Get(tp("t", parts-1))
	if _, err := (&replica.Following{Partition: busy, Epoch: 0}).Replicate(batchAt(0), 0, 0, 0); err != nil {
		t.Fatal(err)
	}
	f.nextRequest(w.fetchers.Monotonic())
	resp := fetched(7, batchAt(0))
	all := slices.Repeat(resp.Topics[0].Partitions, parts)
	for i := range all {
		all[i].Partition = int32(i)
	}
	all[busy.TP().Partition].RecordBatches, resp.Topics[0].Partitions = batchAt(1), all
	if err := f.handle(resp); err != nil || logOf(busy).EndOffset() != 2 {
		t.Fatalf("the busy partition has waited: %v", err)
	}
	clear(all[0].RecordBatches) // the connection reuses its buffer
	expect := func(logs, reported int) {
		t.Helper()
		req, _ := f.nextRequest(w.fetchers.Monotonic())
		named := slices.DeleteFunc(req.Topics[0].Partitions, func(p kmsg.FetchRequestTopicPartition) bool { return p.FetchOffset == 0 })
		created := slices.DeleteFunc(w.names(), func(name string) bool { return !strings.HasPrefix(name, "t-") })
		if len(created) != logs || len(named) != reported {
			t.Fatalf("%d logs exist and %d are reported, want %d and %d", len(created), len(named), logs, reported)
		}
	}
	expect(maxColdPerRequest+1, maxColdPerRequest+1)
	finishCold(f)
	expect(parts, parts-maxColdPerRequest-1)
}

func finishCold(f *fetcher) {
	done := make(chan struct{})
	f.startCold(func() { close(done) })
	<-done
}

// A leader that stops before a damaged batch continues a stream after it. The follower must not leave these records out.
func TestStreamLeavesNoRecordsOut(t *testing.T) {
	w := newWorld(t)
	w.create("t", 1, 1, 2, 1)
	f, p := newFetcher(w.fetchers, 2), mustGet(t, w.m)
	f.add(p, 0)
	f.nextRequest(0)
	f.nextEpoch(7)
	f.stream.open, f.stream.used = true, true
	deliver := func(what string, request int64, readAt, base, wantEnd ids.Offset) {
		t.Helper()
		resp := fetched(7, batchAt(base))
		extensions.ReadOffsetsTag.Set(&resp.UnknownTags, []ids.Offset{ids.Offset(readAt)})
		if f.handleStreamed(resp, request); logOf(p).EndOffset() != wantEnd {
			t.Fatalf("%s: the log ends at %d, want %d", what, logOf(p).EndOffset(), wantEnd)
		}
	}
	deliver("the first records", 1, 0, 0, 1)
	deliver("records that are sent ahead", 1, 1, 1, 2)
	deliver("records after a jump", 1, 5, 5, 2)
	req, _ := f.nextRequest(0)
	if named := req.Topics[0].Partitions[0]; named.FetchOffset != 2 || req.UnknownTags.Len() != 1 {
		t.Fatalf("no probe: %+v", named)
	}
	deliver("a response from before the probe", 1, 2, 2, 2)
	deliver("a gap in the leader's log", 2, 2, 4, 5)
}

// A response may already have passed the fetcher's check when its partition moves to another fetcher.
func TestFormerFetcherChangesNothing(t *testing.T) {
	w := newWorld(t)
	w.create("t", 1, 1, 2, 1)
	p, former := mustGet(t, w.m), newFetcher(w.fetchers, 2)
	late := newFetchedPartition(p, 0)
	former.insert(late)
	former.remove(p)
	if _, err := newFetchedPartition(p, 0).Replicate(batchAt(0), 0, 0, 0); err != nil {
		t.Fatal(err)
	}
	_, appended := late.Replicate(batchAt(1), 2, 0, 0)
	_, truncated := late.TruncateToEnd(0)
	if end := logOf(p).EndOffset(); end != 1 || !late.HasEnded(appended) || !late.HasEnded(truncated) {
		t.Errorf("the log ends at %d, want 1; the append returned %v, and the truncation %v", end, appended, truncated)
	}
}
