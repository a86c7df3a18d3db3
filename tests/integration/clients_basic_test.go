package integration

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/rig"
)

func TestTopicsAreCreatedAndDeletedForGood(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		srv := rig.StartNode(t, nil)
		ctx := rig.Context(t)
		cl := rig.Client(t, srv)
		adm := kadm.NewClient(cl)
		for round := range 3 {
			if _, err := adm.CreateTopic(ctx, 4, 1, nil, "again"); err != nil {
				t.Fatalf("round %d: %v", round, err)
			}
			if err := cl.ProduceSync(ctx, &kgo.Record{Topic: "again", Value: fmt.Append(nil, round)}).FirstErr(); err != nil {
				t.Fatalf("round %d: %v", round, err)
			}
			ends, err := adm.ListEndOffsets(ctx, "again")
			if err != nil {
				t.Fatal(err)
			}
			total := int64(0)
			ends.Each(func(o kadm.ListedOffset) { total += o.Offset })
			if total != 1 {
				t.Fatalf("round %d: %d records in a topic that was created again", round, total)
			}
			if _, err := adm.DeleteTopic(ctx, "again"); err != nil {
				t.Fatalf("round %d: delete: %v", round, err)
			}
			cl.PurgeTopicsFromClient("again")
		}
		if err := srv.Kill(); err != nil {
			t.Fatal(err)
		}
		if err := srv.Start(); err != nil {
			t.Fatal(err)
		}
		topics, err := adm.ListTopics(ctx)
		if err != nil {
			t.Fatal(err)
		}
		if topics.Has("again") {
			t.Error("a deleted topic is back after kill and restart")
		}
	})
}

// When one of two consumers leaves the group, the other one gets all partitions.
func TestGroupMovesPartitions(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		srv := rig.StartNode(t, nil)
		ctx := rig.Context(t)
		prod := rig.Client(t, srv)
		if _, err := kadm.NewClient(prod).CreateTopic(ctx, 4, 1, nil, "moving"); err != nil {
			t.Fatal(err)
		}
		opts := []kgo.Opt{kgo.ConsumerGroup("movers"), kgo.ConsumeTopics("moving"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.HeartbeatInterval(100 * time.Millisecond)}
		a, b := rig.Client(t, srv, opts...), rig.Client(t, srv, opts...)
		polling, stop := context.WithCancel(ctx)
		defer stop()
		for _, cl := range []*kgo.Client{a, b} {
			go func() {
				for polling.Err() == nil {
					cl.PollFetches(polling)
				}
			}()
		}
		awaitMembers(t, ctx, kadm.NewClient(prod), []int{2, 2})
		if err := b.LeaveGroupContext(ctx); err != nil {
			t.Fatal(err)
		}
		awaitMembers(t, ctx, kadm.NewClient(prod), []int{4})
	})
}

// awaitMembers waits until the group is stable with the given number of partitions for
// each member.
func awaitMembers(t *testing.T, ctx context.Context, adm *kadm.Client, want []int) {
	t.Helper()
	var got []int
	for ctx.Err() == nil {
		gs, err := adm.DescribeGroups(ctx, "movers")
		if err != nil { // the coordinator does not exist yet
			time.Sleep(20 * time.Millisecond)
			continue
		}
		got = nil
		for _, m := range gs["movers"].Members {
			if asg, ok := m.Assigned.AsConsumer(); ok {
				n := 0
				for _, tp := range asg.Topics {
					n += len(tp.Partitions)
				}
				got = append(got, n)
			}
		}
		if gs["movers"].State == "Stable" && fmt.Sprint(got) == fmt.Sprint(want) {
			return
		}
		time.Sleep(20 * time.Millisecond)
	}
	t.Fatalf("partitions a member: %v, want %v", got, want)
}
