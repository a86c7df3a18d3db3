package integration

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/storage/objects/objectstest"
	"github.com/gregorbroker/gregor/tests/rig"
)

// The other special timestamps of ListOffsets.
const newestRecord, lastCopied, firstUncopied = -3, -5, -6

// readValues returns the values of a topic up to the one that is `last`.
func (c *tieredCluster) readValues(topic, last string, options ...kgo.Opt) (values []string) {
	c.T.Helper()
	client := c.NewClient(append(options, kgo.ConsumeTopics(topic), kgo.FetchMaxWait(100*time.Millisecond))...)
	defer client.Close()
	for !slices.Contains(values, last) {
		fetches := client.PollFetches(c.Ctx)
		c.Must(c.Ctx.Err())
		fetches.EachRecord(func(r *kgo.Record) { values = append(values, string(r.Value)) })
	}
	return values
}

func TestOffsetsAreListedAcrossBothTiers(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startTiered(t, 1)
		c.create("t", []int32{1})
		first := time.Now().Add(-time.Hour).UnixMilli()
		at := func(offset int64) int64 { return first + 10*offset }
		for offset := range int64(3*segmentRecords + 2) {
			r := &kgo.Record{Topic: "t", Value: []byte(valueAt(offset)), Timestamp: time.UnixMilli(at(offset))}
			if offset == 10 {
				r.Timestamp = time.UnixMilli(at(13))
			}
			c.Must(c.Client.ProduceSync(c.Ctx, r).FirstErr())
		}
		c.awaitOffset("t", localStart, 12)
		c.awaitOffset("t", firstUncopied, 12)
		c.deleteBefore("t", 2)
		for which, want := range map[int64]int64{logStart: 2, lastCopied: 11, firstUncopied: 12, newestRecord: 10, at(0): 2, at(5) + 1: 6, at(12): 10} {
			if got := c.offset("t", which); got != want {
				t.Errorf("timestamp %d: offset %d, want %d", which, got, want)
			}
		}

		c.Must(c.Client.ProduceSync(c.Ctx, &kgo.Record{Topic: "t", Timestamp: time.UnixMilli(at(20))}).FirstErr())
		c.store.Set(objectstest.Fault{Hang: true})
		c.Kill(1) // empties the cache
		c.Restart(1)
		c.awaitOffset("t", at(20), 14) // needs no store
		req := kmsg.NewPtrListOffsetsRequest()
		req.TimeoutMillis = 50
		req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: "t", Partitions: []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: -1, Timestamp: at(5)}}}}
		resp, err := req.RequestWith(c.Ctx, c.Client.Broker(1))
		if c.Must(err); resp.Topics[0].Partitions[0].ErrorCode != kerr.RequestTimedOut.Code {
			t.Fatalf("%+v", resp)
		}
	})
}

func TestAbortedRecordsAtTheBoundaryOfTheTiersAreHidden(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startTiered(t, 1)
		c.create("t", []int32{1})
		txn := c.NewClient(kgo.TransactionalID("x"))
		defer txn.Close()
		abort := func(records int) { // the marker is at the offset after the records
			c.Must(txn.BeginTransaction())
			for range records {
				c.Must(txn.ProduceSync(c.Ctx, &kgo.Record{Topic: "t", Value: []byte(valueAt(-1))}).FirstErr())
			}
			c.Must(txn.EndTransaction(c.Ctx, kgo.TryAbort))
			c.next["t"] += int64(records) + 1
			c.awaitOffset("t", -1, c.next["t"])
		}
		c.produce("t", 1)
		abort(2 * segmentRecords) // ends in a later remote segment
		abort(segmentRecords)     // ends in the active segment
		c.produce("t", 1)
		c.awaitOffset("t", localStart, 13)
		if got := c.readValues("t", valueAt(15), kgo.FetchIsolationLevel(kgo.ReadCommitted())); !slices.Equal(got, []string{valueAt(0), valueAt(15)}) {
			t.Fatalf("%d records", len(got))
		}
	})
}

func TestShareGroupReadsRemoteRecords(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startTiered(t, 1)
		c.create("t", []int32{1})
		c.produce("t", 3*segmentRecords+1)
		c.awaitOffset("t", localStart, 12)
		for group, order := range map[string][]string{"any": nil, "by-key": {"gregor.share.order", "key"}} {
			c.ConfigureGroup(group, append(order, "share.auto.offset.reset", "earliest")...)
			got := c.readValues("t", valueAt(12), kgo.ShareGroup(group))
			if slices.Sort(got); len(slices.Compact(got)) != 13 {
				t.Fatalf("%s: %d records", group, len(got))
			}
		}
	})
}

func TestFetchWaitsForItsDownloadAndDelaysNoOtherPartition(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startTiered(t, 1)
		for _, topic := range []string{"cold", "warm"} {
			c.create(topic, []int32{1})
		}
		c.produce("cold", segmentRecords+1)
		c.produce("warm", 1)
		c.awaitOffset("cold", localStart, segmentRecords)
		topics, err := c.Admin.ListTopics(c.Ctx, "cold", "warm")
		c.Must(err)
		// fetch waits longer than the test may run, and returns the topics that have records.
		fetch := func(names ...string) (got []string) {
			req := kmsg.NewPtrFetchRequest()
			req.MaxWaitMillis, req.MinBytes = 600_000, 1
			for _, name := range names {
				p := kmsg.NewFetchRequestTopicPartition()
				p.PartitionMaxBytes = 1 << 20
				req.Topics = append(req.Topics, kmsg.FetchRequestTopic{TopicID: topics[name].ID, Partitions: []kmsg.FetchRequestTopicPartition{p}})
			}
			resp, err := req.RequestWith(c.Ctx, c.Client.Broker(1))
			for i := 0; err == nil && i < len(resp.Topics); i++ {
				if len(resp.Topics[i].Partitions[0].RecordBatches) > 0 {
					got = append(got, names[i])
				}
			}
			return got
		}
		c.store.Set(objectstest.Fault{Op: objectstest.Get, Key: "/0/", Hang: true})
		if got := fmt.Sprint(fetch("cold", "warm")); got != "[warm]" {
			t.Fatal(got)
		}
		c.Until("the download outlives the fetch", func() bool { return c.store.Hanging() > 0 })
		done := make(chan []string)
		go func() { done <- fetch("cold") }()
		c.produce("cold", 1)
		c.store.Set(objectstest.Fault{Op: objectstest.Get, Delay: 50 * time.Millisecond})
		if got := fmt.Sprint(<-done); got != "[cold]" {
			t.Fatal(got)
		}
	})
}

// cacheBytes returns the memory that the remote reads of node 1 use.
func (c *tieredCluster) cacheBytes() float64 {
	c.T.Helper()
	page, err := c.Metrics(1)
	c.Must(err)
	_, after, _ := strings.Cut(page, "\ngregor_remote_cache_bytes ")
	var used float64
	_, err = fmt.Sscan(after, &used)
	c.Must(err)
	return used
}

// The cache of startLongHistory has 64 blocks, and its topic about four times as many.
const smallCacheBytes, historyRecords = 1 << 20, 4000

// startLongHistory starts a node whose topic "t" has historyRecords in a store that answers after 30 ms.
func startLongHistory(t *testing.T) *tieredCluster {
	c := startTiered(t, 1, "gregor.remote.storage.cache.bytes", fmt.Sprint(smallCacheBytes), "gregor.http.listener", "127.0.0.1:0")
	c.CreateTopic("t", rig.WithDefaults(nil, "remote.storage.enable", "true", "segment.bytes", "1048576", "local.retention.ms", "1"), []int32{1})
	producer := c.NewClient(kgo.ProducerBatchMaxBytes(5000))
	var records []*kgo.Record
	for offset := range int64(historyRecords) {
		records = append(records, &kgo.Record{Topic: "t", Value: []byte(valueAt(offset))})
	}
	c.Must(producer.ProduceSync(c.Ctx, records...).FirstErr())
	c.awaitOffset("t", localStart, historyRecords)
	c.store.Set(objectstest.Fault{Op: objectstest.Get, Delay: 30 * time.Millisecond})
	return c
}

// readHistory reads the offsets [from, to) of startLongHistory, and checks their values.
func (c *tieredCluster) readHistory(from, to int64) error {
	client := c.NewClient(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{"t": {0: kgo.NewOffset().At(from)}}))
	defer client.Close()
	for next := from; next < to; {
		fetches := client.PollFetches(c.Ctx)
		if err := fetches.Err(); err != nil {
			return fmt.Errorf("offset %d: %w", next, err)
		}
		for _, r := range fetches.Records() {
			if r.Offset != next || string(r.Value) != valueAt(next) {
				return fmt.Errorf("got offset %d with the value of %s, want %d", r.Offset, bytes.TrimLeft(r.Value, "0"), next)
			}
			next++
		}
	}
	return nil
}

func TestOneReplayDoesNotFillTheCache(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startLongHistory(t)
		c.Must(c.readHistory(0, historyRecords))
		if used := c.cacheBytes(); used > smallCacheBytes/4 {
			t.Errorf("the cache has %.0f bytes", used)
		}
	})
}

func TestTwentyConsumersAtTheirOwnPlacesShareTheCache(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		const consumers, distance = 20, historyRecords / 21
		c := startLongHistory(t)
		results := make(chan error, consumers)
		for i := range int64(consumers) {
			go func() { results <- c.readHistory(i*distance, (i+2)*distance) }()
		}
		peak := 0.0
		for len(results) < consumers {
			peak = max(peak, c.cacheBytes())
			time.Sleep(100 * time.Millisecond)
		}
		for range consumers {
			c.Must(<-results)
		}
		// An eighth more is allowed for the batches that span two blocks.
		if peak < smallCacheBytes/2 || peak > smallCacheBytes*9/8 {
			t.Errorf("the cache had up to %.0f bytes, and its size is %d", peak, smallCacheBytes)
		}
	})
}
