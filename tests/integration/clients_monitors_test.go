//go:build synctests

package integration

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/node/faultdisk"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/frame"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tools/admin/top"
	"github.com/gregorbroker/gregor/tools/cli"
)

// A read waits until earlier commits are replicated. So all monitors ask before the first reply exists.
func TestMonitorsOfAllGroupsStayWithinTheMemoryForReplies(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		const groups, partitions, metadataBytes, monitors = 20, 60, 4000, 20
		c := startMonitored(t, rig.Options{Nodes: 3,
			Properties: map[string]string{"queued.max.request.bytes": "8000000", "socket.request.max.bytes": "8000000",
				"socket.send.buffer.bytes": "65536", "offsets.topic.num.partitions": "1"}})
		c.CreateTopic("__consumer_offsets", nil, []int32{1, 2})
		c.CreateTopic("t", nil, slices.Repeat([][]int32{{1}}, partitions)...)
		var offsets kadm.Offsets
		for p := range int32(partitions) {
			offsets.Add(kadm.Offset{Topic: "t", Partition: p, Metadata: strings.Repeat("m", metadataBytes)})
		}
		all := &kmsg.OffsetFetchRequest{Version: 8}
		for i := range groups {
			all.Groups = append(all.Groups, kmsg.OffsetFetchRequestGroup{Group: fmt.Sprint(i)})
			c.Await(func() error { return c.Admin.CommitAllOffsets(c.Ctx, fmt.Sprint(i), offsets) })
		}
		c.Must(c.SetDiskFault(rig.Disk{Node: 2}, faultdisk.Fault{Hangs: true}))
		go c.Admin.CommitAllOffsets(c.Ctx, "0", offsets)
		for range monitors {
			time.Sleep(10 * time.Millisecond)
			nc, err := c.Dial(c.Ctx, c.Addr(1))
			c.Must(err)
			defer nc.Close()
			_, err = nc.Write(frame.AppendRequest(nil, all, 1, "monitor"))
			c.Must(err)
		}
		c.Must(c.SetDiskFault(rig.Disk{Node: 2}, faultdisk.Fault{}))
		time.Sleep(2 * time.Second)
		replies := int(scrape(c, 1)["gregor_client_unread_reply_bytes"]) / (groups * partitions * metadataBytes)
		if replies != 1 {
			t.Errorf("%d replies are in memory, want one, which exceeds the limit", replies)
		}
	})
}

// The read of the careless application keeps its turn, because a commit is not replicated.
func TestWaitForATurnDoesNotCountForTheQuota(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := rig.Start(t, rig.Options{Nodes: 3, Properties: map[string]string{"offsets.topic.num.partitions": "1"}})
		c.CreateTopic("__consumer_offsets", nil, []int32{1, 2})
		c.CreateTopic("t", nil, []int32{1})
		_, err := c.CommandAt(1, cli.QuotaCommand(), "set", "--client-id", "monitor-1", "request_percentage=1")
		c.Must(err)
		var offsets kadm.Offsets
		offsets.AddOffset("t", 0, 0, -1)
		c.Await(func() error { return c.Admin.CommitAllOffsets(c.Ctx, "0", offsets) })
		all := &kmsg.OffsetFetchRequest{Version: 8}
		for i := range 20 {
			all.Groups = append(all.Groups, kmsg.OffsetFetchRequestGroup{Group: fmt.Sprint(i)})
		}
		c.Must(c.SetDiskFault(rig.Disk{Node: 2}, faultdisk.Fault{Hangs: true}))
		go c.Admin.CommitAllOffsets(c.Ctx, "0", offsets)
		time.Sleep(10 * time.Millisecond)
		careless, err := c.Dial(c.Ctx, c.Addr(1))
		c.Must(err)
		defer careless.Close()
		_, err = careless.Write(frame.AppendRequest(nil, all, 1, "careless"))
		c.Must(err)
		time.Sleep(10 * time.Millisecond)
		time.AfterFunc(2*time.Second, func() { _ = c.SetDiskFault(rig.Disk{Node: 2}, faultdisk.Fault{}) }) // it has worked for this disk
		if ms := (tenant{c, "monitor", 1}).ask(1, all).(*kmsg.OffsetFetchResponse).ThrottleMillis; ms > 0 {
			t.Errorf("the monitor is throttled for %d ms, although it has only waited", ms)
		}
	})
}

func TestIdleGroupsWithManyOffsetsDoNotFillTheMetrics(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		const partitions, omitted = 90, `gregor_metrics_groups_omitted{kind="consumer"}`
		c, _ := startCoordinators(t, map[string]string{"gregor.metrics.groups.max": "10"})
		c.CreateTopic("t", nil, slices.Repeat([][]int32{{1}}, partitions)...)
		var offsets kadm.Offsets
		for p := range int32(partitions) {
			offsets.AddOffset("t", p, 0, -1)
		}
		for _, group := range strings.Fields("shop run-1 run-2 run-3 run-4 run-5") {
			time.Sleep(time.Second)
			c.Await(func() error { return c.Admin.CommitAllOffsets(c.Ctx, group, offsets) })
		}
		wantSeries(c, series{omitted: 0}, 1)
		time.Sleep(11 * time.Minute)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		c.Ctx = ctx
		members := func(group string) string { return fmt.Sprintf(`kafka_consumergroup_members{consumergroup=%q}`, group) }
		wantSeries(c, series{omitted: 2, members("shop"): 0, members("run-3"): 0, members("run-2"): absent}, 1)
	})
}

func TestDoctorDoesNotReadUnusedTransactionalIDs(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		const ids, idBytes = 200, 10_000
		c, _ := startCoordinators(t, nil)
		for i := range ids {
			req := kmsg.NewPtrInitProducerIDRequest()
			req.TransactionalID, req.TransactionTimeoutMillis = new(fmt.Sprintf("%0*d", idBytes, i)), 1000
			_, err := req.RequestWith(c.Ctx, c.Client)
			c.Must(err)
		}
		wantSeries(c, series{ofTable("entries", "transactional-ids"): ids}, 1)
		awaitDoctorText(c, "Nothing is wrong")
		periods, err := top.Ask(c.Ctx, c.Client.Broker(1), extensions.UsageRequest{Periods: 2})
		c.Must(err)
		var read int64
		for _, period := range periods {
			for _, row := range period.Rows {
				if row.ClientID == "gregor-doctor" {
					read += row.Counts[extensions.BytesOut]
				}
			}
		}
		if read == 0 || read >= ids*idBytes {
			t.Errorf("doctor has read %d bytes, want some, but less than the ids take", read)
		}
	})
}
