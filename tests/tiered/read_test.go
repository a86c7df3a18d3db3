package tiered

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/storage/objects/objectstest"
)

// The other special timestamps of ListOffsets.
const newestRecord, lastCopied, firstUncopied = -3, -5, -6

// readValues returns the values of a topic up to the one that is `last`.
func (c *testCluster) readValues(topic, last string, options ...kgo.Opt) (values []string) {
	c.t.Helper()
	client := c.newClient(append(options, kgo.ConsumeTopics(topic), kgo.FetchMaxWait(100*time.Millisecond))...)
	defer client.Close()
	for !slices.Contains(values, last) {
		fetches := client.PollFetches(c.ctx)
		c.must(c.ctx.Err())
		fetches.EachRecord(func(r *kgo.Record) { values = append(values, string(r.Value)) })
	}
	return values
}

func TestOffsetsAreListedAcrossBothTiers(t *testing.T) {
	t.Parallel()
	c := start(t, 1)
	c.create("t", []int32{1})
	first := time.Now().Add(-time.Hour).UnixMilli()
	at := func(offset int64) int64 { return first + 10*offset }
	for offset := range int64(3*segmentRecords + 2) {
		r := &kgo.Record{Topic: "t", Value: []byte(valueAt(offset)), Timestamp: time.UnixMilli(at(offset))}
		if offset == 10 {
			r.Timestamp = time.UnixMilli(at(13))
		}
		c.must(c.client.ProduceSync(c.ctx, r).FirstErr())
	}
	c.awaitOffset("t", localStart, 12)
	c.awaitOffset("t", firstUncopied, 12)
	c.deleteBefore("t", 2)
	for which, want := range map[int64]int64{logStart: 2, lastCopied: 11, firstUncopied: 12, newestRecord: 10, at(0): 2, at(5) + 1: 6, at(12): 10} {
		if got := c.offset("t", which); got != want {
			t.Errorf("timestamp %d: offset %d, want %d", which, got, want)
		}
	}

	c.must(c.client.ProduceSync(c.ctx, &kgo.Record{Topic: "t", Timestamp: time.UnixMilli(at(20))}).FirstErr())
	c.store.Set(objectstest.Fault{Hang: true})
	c.must(c.Kill([]int{1})) // empties the cache
	c.must(c.Restart([]int{1}))
	c.awaitOffset("t", at(20), 14) // needs no store
	req := kmsg.NewPtrListOffsetsRequest()
	req.TimeoutMillis = 50
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: "t", Partitions: []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: -1, Timestamp: at(5)}}}}
	resp, err := req.RequestWith(c.ctx, c.client.Broker(1))
	if c.must(err); resp.Topics[0].Partitions[0].ErrorCode != kerr.RequestTimedOut.Code {
		t.Fatalf("%+v", resp)
	}
}

func TestAbortedRecordsAtTheBoundaryOfTheTiersAreHidden(t *testing.T) {
	t.Parallel()
	c := start(t, 1)
	c.create("t", []int32{1})
	txn := c.newClient(kgo.TransactionalID("x"))
	defer txn.Close()
	abort := func(records int) { // the marker is at the offset after the records
		c.must(txn.BeginTransaction())
		for range records {
			c.must(txn.ProduceSync(c.ctx, &kgo.Record{Topic: "t", Value: []byte(valueAt(-1))}).FirstErr())
		}
		c.must(txn.EndTransaction(c.ctx, kgo.TryAbort))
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
}

func TestShareGroupReadsRemoteRecords(t *testing.T) {
	t.Parallel()
	c := start(t, 1)
	c.create("t", []int32{1})
	c.produce("t", 3*segmentRecords+1)
	c.awaitOffset("t", localStart, 12)
	for group, order := range map[string][]kadm.AlterConfig{"any": nil, "by-key": {{Name: "gregor.share.order", Value: new("key")}}} {
		req := kmsg.NewPtrIncrementalAlterConfigsRequest()
		req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: group}}
		for _, change := range append(order, kadm.AlterConfig{Name: "share.auto.offset.reset", Value: new("earliest")}) {
			req.Resources[0].Configs = append(req.Resources[0].Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: change.Name, Value: change.Value})
		}
		resp, err := req.RequestWith(c.ctx, c.client)
		c.must(err)
		c.must(kerr.ErrorForCode(resp.Resources[0].ErrorCode))
		c.until("the broker has the group's settings", func() bool { // otherwise the group begins at the end of the log
			described, err := (&kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{{
				ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: group, ConfigNames: []string{"share.auto.offset.reset"}}}}).RequestWith(c.ctx, c.client)
			return err == nil && slices.ContainsFunc(described.Resources[0].Configs, func(is kmsg.DescribeConfigsResponseResourceConfig) bool {
				return is.Value != nil && *is.Value == "earliest"
			})
		})
		got := c.readValues("t", valueAt(12), kgo.ShareGroup(group))
		if slices.Sort(got); len(slices.Compact(got)) != 13 {
			t.Fatalf("%s: %d records", group, len(got))
		}
	}
}

func TestFetchWaitsForItsDownloadAndDelaysNoOtherPartition(t *testing.T) {
	t.Parallel()
	c := start(t, 1)
	for _, topic := range []string{"cold", "warm"} {
		c.create(topic, []int32{1})
	}
	c.produce("cold", segmentRecords+1)
	c.produce("warm", 1)
	c.awaitOffset("cold", localStart, segmentRecords)
	topics, err := c.admin.ListTopics(c.ctx, "cold", "warm")
	c.must(err)
	// fetch waits longer than the test may run, and returns the topics that have records.
	fetch := func(names ...string) (got []string) {
		req := kmsg.NewPtrFetchRequest()
		req.MaxWaitMillis, req.MinBytes = 600_000, 1
		for _, name := range names {
			p := kmsg.NewFetchRequestTopicPartition()
			p.PartitionMaxBytes = 1 << 20
			req.Topics = append(req.Topics, kmsg.FetchRequestTopic{TopicID: topics[name].ID, Partitions: []kmsg.FetchRequestTopicPartition{p}})
		}
		resp, err := req.RequestWith(c.ctx, c.client.Broker(1))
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
	c.until("the download outlives the fetch", func() bool { return c.store.Hanging() > 0 })
	done := make(chan []string)
	go func() { done <- fetch("cold") }()
	c.produce("cold", 1)
	c.store.Set(objectstest.Fault{Op: objectstest.Get, Delay: 50 * time.Millisecond})
	if got := fmt.Sprint(<-done); got != "[cold]" {
		t.Fatal(got)
	}
}
