package console_test

import (
	"net/http"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/gregortest"
	"github.com/gregorbroker/gregor/tools/admin/moves"
)

func TestEveryAdministratorSeesTheWholeDrain(t *testing.T) {
	t.Parallel()
	// Each fetch copies one batch, and the throttle then pauses. So the first move would take minutes.
	c := startCluster(t, gregortest.ClusterOptions{Nodes: 2, Controllers: 1, Topics: []gregortest.Topic{{Name: "orders", Partitions: 6, Replicas: 1}},
		Properties: map[string]string{"replica.fetch.max.bytes": "1000", "replica.fetch.response.max.bytes": "1000"}})
	cl := kafkaClient(t, c, "", kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchMaxBytes(30_000))
	for partition, replicas := range placement(t, cl, "orders", 1) {
		var records []*kgo.Record
		for i := 0; i < 440 && replicas[0] == 2; i++ {
			records = append(records, &kgo.Record{Topic: "orders", Partition: int32(partition), Value: make([]byte, 25_000)})
		}
		succeed(t, cl.ProduceSync(t.Context(), records...).FirstErr())
	}
	b, other := open(t, c, ""), open(t, c, "")
	job := planMoves(b.get("/moves/drain?broker=2"), "throttle", "2KB", "moves", "1").has("Topics can no longer be created").submit().has("Running")
	other.await("/moves", "Broker 2 is being drained, and has 3 replicas left", "Moving partitions 1 Waiting partitions 2 Left to copy 3")
	other.get(job.url).is(http.StatusNotFound).has("Moves shows a drain")
	b.get("/causes").has("Running: Drain broker 2")

	other.get("/moves/cancel").confirm()
	if p := b.await(job.url, "Cancelled").lacks("Failed"); p.alarms() > 0 {
		t.Errorf("a cancelled job has a red box:\n%s", p.text())
	}
	b.get("/causes").lacks("Running")
	other.await("/brokers/2", "is cordoned, and still has 3 replicas")
	stopped := other.await("/moves", "Broker 2 is cordoned and still has 3 replicas, but none is moving").lacks("A balance spreads")

	// A command that is killed also leaves the throttles of the moves that it has not started.
	left := map[string]moves.Settings{"orders": {moves.FollowerReplicas: "2147483647:2147483647,0:1,1:1,2:1,3:1,4:1,5:1"}}
	succeed(t, moves.ChangeTopics(t.Context(), cl.Broker(1), left))
	other.await("/moves", "A command has yet to start 3 moves, with 33")

	planMoves(stopped.click("Continue the drain"), "throttle", "none").finish().has("Broker 2 is empty")
	other.await("/brokers/2", "It is cordoned, so it gets none", "gregor cluster unregister 2").lacks("balance")
	other.await("/moves", "A balance spreads").lacks("cordoned")
	other.get("/brokers/2").click("Uncordon").has("gregor logdir uncordon --broker 2").confirm()
	other.await("/brokers/2", "It gets some of each new topic").lacks("Uncordon")
}
