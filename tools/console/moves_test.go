package console_test

import (
	"cmp"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/gregortest"
	"github.com/gregorbroker/gregor/tools/admin/moves"
)

// placement returns the replicas of the partitions of a topic as all brokers show them, or nil while they differ.
func placement(t *testing.T, cl *kgo.Client, topic string, brokers ...int) (replicas [][]int32) {
	for _, id := range brokers {
		state, err := moves.ReadTopics(t.Context(), cl.Broker(id), []string{topic})
		if err != nil {
			return nil
		}
		var shown [][]int32
		for _, k := range moves.SortedKeys(state.Partitions) {
			shown = append(shown, state.Partitions[k].Replicas)
		}
		if replicas != nil && !slices.EqualFunc(replicas, shown, slices.Equal) {
			return nil
		}
		replicas = shown
	}
	return replicas
}

func awaitReplicas(t *testing.T, cl *kgo.Client, topic, what string, want func([][]int32) bool) {
	t.Helper()
	waitUntil(t, what, func() bool {
		replicas := placement(t, cl, topic, 1, 2)
		return replicas != nil && want(replicas)
	})
}

func eachHas(n int) func([][]int32) bool {
	return func(all [][]int32) bool {
		return !slices.ContainsFunc(all, func(replicas []int32) bool { return len(replicas) != n })
	}
}

func planMoves(form *page, fields ...string) *page {
	form.b.t.Helper()
	return form.submit(append(fields, "throttle", "50MB", "moves", "5")...)
}

func TestMovesArePlannedAndRun(t *testing.T) {
	t.Parallel()
	c := startCluster(t, gregortest.ClusterOptions{Nodes: 2, Topics: []gregortest.Topic{{Name: "orders", Partitions: 30, Replicas: 1}},
		NodeProperties: map[int]map[string]string{1: {"broker.rack": markup}, 2: {"broker.rack": "b"}}})
	b, cl := open(t, c, ""), kafkaClient(t, c, "")
	b.get("/acls").has("The cluster has no authorizer", "authorizer.class.name=")
	b.post("/acls/allow", "principal", "User:a", "resource", "CLUSTER", "all", "on").is(http.StatusBadRequest).has("no authorizer")
	b.get("/users").has("No users")

	balance := b.get("/moves").has("No partition is moving").click("Balance")
	planMoves(balance).has("Nothing to do", "Broker 1 rack "+markup+" serving 15 15").offersNothing()
	planMoves(balance, "throttle", "fast").is(http.StatusBadRequest).has("Throttle: write bytes")
	planMoves(balance, "moves", "0").is(http.StatusBadRequest)
	b.get("/moves/cancel").has("Nothing to do").offersNothing()
	b.get("/moves/throttle").submit("throttle", "1MB").has("Nothing to do").offersNothing()
	b.get("/moves/replicas?topic=missing").is(http.StatusNotFound)
	planMoves(b.get("/moves/drain"), "broker", "9").is(http.StatusBadRequest).has("broker 9 is not registered")
	replicas := b.get("/moves/replicas?topic=orders")
	planMoves(replicas, "replicas", "3").is(http.StatusBadRequest).has("the cluster has 2")
	planMoves(replicas, "replicas", "2").has("Moves 30", "serving 15 → 30", "… and 5 more", "gregor topic set-replicas orders 2 --throttle 50MB --execute")

	drain := b.get("/moves/drain?broker=2").has("Drain broker 2")
	planMoves(drain).has("Moves 15", "draining 15 → 0", "Broker 2 is cordoned first").finish().has("Done", "is now on 1", "Broker 2 is empty")
	awaitReplicas(t, cl, "orders", "the drain", func(all [][]int32) bool { return !slices.Contains(slices.Concat(all...), 2) })
	planMoves(replicas, "replicas", "2").has("30 partitions cannot be moved as needed", "and 27 more").offersNothing()

	waitUntil(t, "the end of the cordon", func() bool {
		s, err := moves.Open(t.Context(), cl)
		return err == nil && s.ChangeBrokers(t.Context(), []int32{2}, moves.Settings{"cordoned.log.dirs": ""}) == nil &&
			strings.Contains(planMoves(balance).text(), "Moves 15")
	})
	planMoves(balance).has("serving 30 → 15").finish().has("Done", "Finished 15 moves")
	awaitReplicas(t, cl, "orders", "the balance", func(all [][]int32) bool {
		return len(slices.DeleteFunc(slices.Concat(all...), func(id int32) bool { return id == 1 })) == 15
	})
}

func TestRunningMovesAreShownAndCancelled(t *testing.T) {
	t.Parallel()
	// Each fetch copies one batch, and the throttle then pauses for 10 s. So the move would take minutes.
	c := startCluster(t, gregortest.ClusterOptions{Nodes: 2, Controllers: 1, Topics: []gregortest.Topic{{Name: "orders", Partitions: 1, Replicas: 1}},
		Properties: map[string]string{"replica.fetch.max.bytes": "1000", "replica.fetch.response.max.bytes": "1000"}})
	b, cl := open(t, c, ""), kafkaClient(t, c, "", kgo.ProducerBatchCompression(kgo.NoCompression()))
	for range 20 {
		if err := cl.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: make([]byte, 500_000)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	start := func() *page {
		job := planMoves(b.get("/moves/replicas"), "topic", "orders", "replicas", "2", "throttle", "2KB").has("To copy 10 MB", "at 2 KB/s").submit().has("Running")
		b.await("/moves", "Moving partitions 1", "of 10 MB gregor command", "Broker 1 2.37 KB/s 2.37 KB/s gregor command", "Broker 2 2.37 KB/s")
		return job
	}
	undone := func() {
		t.Helper()
		awaitReplicas(t, cl, "orders", "the cancellation", eachHas(1))
		waitUntil(t, "the removal of the throttles", func() bool {
			text := b.get("/moves").text()
			return strings.Contains(text, "No partition is moving") && !strings.Contains(text, "Throttles")
		})
	}
	job := start()
	b.get("/moves").click("Change throttle").submit("throttle", "3KB").has("Broker 1 2.37 KB/s → 3 KB/s").confirm()
	b.await("/moves", "Broker 1 3.37 KB/s", "Broker 2 3.37 KB/s")
	b.post(job.url + "/cancel")
	b.await(job.url, "orders-0: the move is cancelled", "Stopped after 0 moves")
	undone()

	// Another tool moves the partition to a broker that is down, and a command has left a throttle behind.
	from := placement(t, cl, "orders", 1, 2)[0][0]
	if err := cmp.Or(c.Kill(int(3-from)), c.WaitInSync(t.Context())); err != nil {
		t.Fatal(err)
	}
	s, err := moves.Open(t.Context(), cl)
	if err == nil {
		err = s.ChangeBrokers(t.Context(), []int32{from}, moves.Settings{moves.LeaderRate: "5000373"})
	}
	if err != nil {
		t.Fatal(err)
	}
	if refused, err := moves.Reassign(t.Context(), cl.Broker(int(from)), map[moves.Key][]int32{{Topic: "orders"}: {3 - from}}, true); err != nil || len(refused) > 0 {
		t.Fatal(refused, err)
	}
	b.await("/moves", "Stuck", "is down: start it", "another tool", "5 MB/s no limit gregor command").inRow("orders-0").click("Cancel for topic").has("orders-0").finish().has("Done", "cancelled")
	waitUntil(t, "the cancellation", func() bool { return eachHas(1)(placement(t, cl, "orders", int(from))) })
	b.await("/moves", "No partition is moving")

	if err := s.ChangeBrokers(t.Context(), []int32{from}, moves.Settings{moves.FollowerRate: "7000373"}); err != nil {
		t.Fatal(err)
	}
	b.await("/moves", "no limit 7 MB/s").click("Remove throttles").has("7 MB/s → no limit").confirm()
	waitUntil(t, "the removal of the throttle", func() bool { return !strings.Contains(b.get("/moves").text(), "Throttles") })
}
