//go:build synctests

package integration

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tools/cli"
)

// keepPolling starts a consumer, and returns the function that stops it.
func (c undeleteCluster) keepPolling(options ...kgo.Opt) (stop func()) {
	cl := c.NewClient(append([]kgo.Opt{kgo.ConsumeTopics("t"), kgo.FetchMaxWait(500 * time.Millisecond)}, options...)...)
	ctx, cancel := context.WithCancel(c.Ctx)
	go func() {
		for ctx.Err() == nil {
			cl.PollFetches(ctx)
		}
	}()
	time.Sleep(15 * time.Second)
	return func() {
		cancel()
		cl.Close()
	}
}

func TestUndeleteReplacesNoTopicThatConsumersRead(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startWithCoordinator(t, 1)
		c.CreateTopic("t", nil, []int32{1})
		c.write("t", "abc")
		c.commit("g", "t", 1)
		c.run("delete t", "")
		c.CreateTopic("t", nil, []int32{1})

		stop := c.keepPolling(kgo.ConsumerGroup("g"))
		c.refused("undelete t --replace", `read by the members of g,`)
		if said := topicCommand(c.Rig, "undelete t --replace --execute", false, `read by the members of g,`); strings.Contains(said, "With --execute") {
			t.Errorf("the refusal advises a flag that was given:\n%s", said)
		}
		stop()

		stop = c.keepPolling(kgo.ClientID("assigns"))
		c.run("undelete t --replace", `read in the last seconds by .*assigns`)
		c.refused("undelete t --replace --accept-loss --execute", `read by .*assigns.*--ignore-readers`)
		stop()

		busy := c.NewClient(kgo.ClientID("gregor-cli"), kgo.ConsumeTopics("t"))
		c.write("t", "x")
		c.Must(busy.PollFetches(c.Ctx).Err())
		busy.PauseFetchTopics("t")
		time.Sleep(time.Minute)
		c.Must(busy.Ping(c.Ctx))
		c.refused("undelete t --replace --execute", `still connected \([^)]*gregor-cli\)`)
		busy.ResumeFetchTopics("t")
		c.write("t", "y")
		c.Must(busy.PollFetches(c.Ctx).Err())
		busy.Close()

		ctx, stopProducer := context.WithCancel(c.Ctx)
		defer stopProducer()
		go func(cl *kgo.Client) { // it may be the client that has created the topic again
			for cl.ProduceSync(ctx, &kgo.Record{Topic: "t"}).FirstErr() == nil && ctx.Err() == nil {
				time.Sleep(time.Second)
			}
		}(c.NewClient(kgo.ClientID("producer")))
		c.Stop(2)
		c.run("undelete t --replace --execute", `(?s)Waiting.*undeleted`)
		stopProducer()
		if got := c.readAs("g", "t", 2); got != "bc" {
			t.Errorf("the group continues with %q", got)
		}

		defer c.keepPolling(kgo.ConsumerGroup("g"))()
		c.run("undelete t --as other-name --execute", "undeleted")
	})
}

// With the client id of the other commands, undelete would take its own connection for that of a consume command that has ended.
func TestUndeleteHasItsOwnClientID(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startUndelete(t, rig.Options{})
		c.CreateTopic("t", nil, []int32{1})
		c.run("delete t", "")
		c.run("undelete t", "")
		for flag, want := range map[string]bool{"--internal=true": true, "--internal=false": false} {
			said, err := c.CommandAt(1, cli.TopCommand(), flag)
			if err != nil || strings.Contains(said, "gregor-undelete") != want {
				t.Errorf("top %s: %v\n%s", flag, err, said)
			}
		}
	})
}

func TestUndeleteCanIgnoreReaders(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startUndelete(t, rig.Options{})
		c.CreateTopic("t", nil, []int32{1})
		c.run("delete t", "")
		c.CreateTopic("t", nil, []int32{1})
		defer c.keepPolling()()
		c.run("undelete t --replace --ignore-readers --execute", "undeleted")
	})
}

// awaitFirstFetched waits for the result of a consumer's OffsetFetch for partition 0 of its first topic.
func (c undeleteCluster) awaitFirstFetched(group string, wantOffset int64, topics ...string) {
	c.T.Helper()
	cl := c.NewClient(kgo.MaxVersions(kversion.V3_7_0()), kgo.RequestRetries(0))
	defer cl.Close()
	c.Await(func() error {
		req, asked := kmsg.NewPtrOffsetFetchRequest(), kmsg.NewOffsetFetchRequestGroup()
		asked.Group = group
		for _, name := range topics {
			asked.Topics = append(asked.Topics, kmsg.OffsetFetchRequestGroupTopic{Topic: name, Partitions: []int32{0}})
		}
		req.RequireStable, req.Groups = true, []kmsg.OffsetFetchRequestGroup{asked}
		resp, err := req.RequestWith(c.Ctx, cl)
		if err != nil || len(resp.Groups[0].Topics) == 0 {
			return unless(false, "no answer: %v", err)
		}
		got := resp.Groups[0].Topics[0].Partitions[0]
		return unless(got.Offset == wantOffset && got.ErrorCode == 0, "%s gets %+v for %v", group, got, topics)
	})
}

// Clients repeat a request that gets UNSTABLE_OFFSET_COMMIT, so that error would block them for as long as the topic is kept.
func TestOffsetFetchDoesNotWaitForADeletedTopic(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startWithCoordinator(t, 1)
		c.CreateTopic("t", nil, []int32{1})
		c.commit("g", "t", 4)
		c.run("delete t", "")
		c.awaitFirstFetched("g", -1, "t")
		c.run("undelete t --execute", "undeleted")
		c.awaitFirstFetched("g", 4, "t")
	})
}
