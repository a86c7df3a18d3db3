//go:build synctests

package integration

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/node/faultdisk"
	"github.com/gregorbroker/gregor/protocol/frame"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tools/admin/share"
	"github.com/gregorbroker/gregor/tools/cli"
)

// manyTags is a number of topics or partitions whose private tags do not fit into one request.
const manyTags = frame.MaxUnknownTags + 200

func pollRecords(c *rig.Rig, cl *kgo.Client, want int) {
	c.T.Helper()
	for got := 0; got < want; {
		got += cl.PollFetches(c.Ctx).NumRecords()
		if c.Ctx.Err() != nil {
			c.T.Fatalf("got %d records, want %d", got, want)
		}
	}
}

func TestTransactionWithManyTopicsOnAnotherBrokerCompletes(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := rig.Start(t, rig.Options{Nodes: 3})
		var found kadm.FindCoordinatorResponses
		c.Await(func() error {
			found = c.Admin.FindTxnCoordinators(c.Ctx, "tables")
			return found.Error()
		})
		elsewhere := []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{found["tables"].NodeID%3 + 1}}}
		create := kmsg.NewPtrCreateTopicsRequest()
		var names []string
		var records []*kgo.Record
		for i := range manyTags {
			names = append(names, fmt.Sprint("t", i))
			records = append(records, &kgo.Record{Topic: names[i]})
			create.Topics = append(create.Topics,
				kmsg.CreateTopicsRequestTopic{Topic: names[i], NumPartitions: -1, ReplicationFactor: -1, ReplicaAssignment: elsewhere})
		}
		created, err := create.RequestWith(c.Ctx, c.Client)
		c.Must(err)
		c.Must(kerr.ErrorForCode(created.Topics[0].ErrorCode))
		producer := c.NewClient(kgo.TransactionalID("tables"))
		c.Must(producer.BeginTransaction())
		c.Must(producer.ProduceSync(c.Ctx, records...).FirstErr())
		c.Must(producer.EndTransaction(c.Ctx, kgo.TryCommit))
		pollRecords(c, c.NewClient(kgo.ConsumeTopics(names...), kgo.FetchIsolationLevel(kgo.ReadCommitted())), manyTags)
	})
}

func TestQueueWithManyPartitionsIsLoadedAndExamined(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := rig.Start(t, rig.Options{Nodes: 3, Properties: map[string]string{"share.coordinator.state.topic.num.partitions": "1"}})
		c.CreateTopic("__share_group_state", nil, []int32{1, 2, 3})
		c.CreateTopic("jobs", nil, slices.Repeat([][]int32{{2}}, manyTags)...)
		_, err := c.CommandAt(1, cli.ShareCommand(), "create", "q", "jobs")
		c.Must(err)
		var records []*kgo.Record
		for p := range int32(manyTags) {
			records = append(records, &kgo.Record{Topic: "jobs", Partition: p})
		}
		c.Must(c.NewClient(kgo.RecordPartitioner(kgo.ManualPartitioner())).ProduceSync(c.Ctx, records...).FirstErr())
		if out, _ := c.CommandAt(1, cli.DoctorCommand()); !strings.Contains(out, "Nothing is wrong") {
			t.Errorf("want all checks to pass, got:\n%s", out)
		}
		// The reads of the states collect behind the first one.
		c.Must(c.SetDiskFault(rig.Disk{Node: 3}, faultdisk.Fault{Delay: 100 * time.Millisecond}))
		pollRecords(c, c.NewClient(kgo.ShareGroup("q"), kgo.ConsumeTopics("jobs")), manyTags)
		if strings.Contains(c.LogText(), "too many tagged fields") {
			t.Error("a broker has refused the request of another one")
		}
	})
}

func TestManyQueuesAreDescribedAndExamined(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c, _ := startCoordinators(t, nil)
		var names []string
		for i := range manyTags {
			names = append(names, fmt.Sprint("q", i))
			_, err := share.AlterStarts(c.Ctx, c.Client, names[i], map[ids.TopicPartition]int64{{Topic: "orders"}: 0})
			c.Must(err)
		}
		found := share.AskOutlooks(c.Ctx, c.Client, names...)
		for _, name := range names {
			if len(found[name].Topics) != 1 {
				t.Fatalf("queue %s has %+v, want its topic", name, found[name])
			}
		}
		if out, _ := c.CommandAt(1, cli.DoctorCommand()); !strings.Contains(out, "Nothing is wrong") {
			t.Errorf("want all checks to pass, got:\n%s", out)
		}
	})
}
