package integration

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/node/faultdisk"
	"github.com/gregorbroker/gregor/tests/rig"
)

// hangDisk makes every operation of broker 1 on one of its directories hang, until the result is called. Unlike freeze, it
// needs no privileges.
func hangDisk(w *rig.Ward, dir string) (repair func()) {
	disk := rig.DiskOf(w.Brokers[1], dir)
	disk.SetFault(faultdisk.Fault{Hangs: true})
	return func() { disk.SetFault(faultdisk.Fault{}) }
}

// While a disk hangs, the broker applies metadata, leads and follows on its other disk, applies retention there, and
// serves metrics. When the disk answers again, its partitions go on with the metadata that they have missed.
//
// A long sync does not count as a hang while the disk answers a small one. A starting node waits for
// log.dir.failure.timeout.ms, at least 2 s, and then continues without the directory. SIGTERM waits about 5 s.
func TestHungDiskStopsNothingElse(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		sick := t.TempDir()
		w, healthy := rig.OnTwoDisks(t, sick, map[string]string{"log.dir.failure.timeout.ms": "600000", "replica.lag.time.max.ms": "600000",
			"replica.high.watermark.checkpoint.interval.ms": "100", "log.retention.check.interval.ms": "100", "log.initial.task.delay.ms": "0"})
		repair := hangDisk(w, sick)
		w.HangWrites(sick)

		hung := w.PartitionIn(sick, "led")
		move := kmsg.NewPtrAlterPartitionAssignmentsRequest()
		move.TimeoutMillis, move.Topics = 30_000, []kmsg.AlterPartitionAssignmentsRequestTopic{{Topic: "led",
			Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Partition: hung, Replicas: []int32{2}}}}}
		w.Ask(2, move)
		w.Create("later", 2, "1", 1, 2)
		if _, err := w.Latest(1, "led", hung); !errors.Is(err, kerr.NotLeaderForPartition) && !errors.Is(err, kerr.KafkaStorageError) {
			t.Errorf("the former leader answers with %v", err)
		}
		led := w.PartitionIn(healthy, "led")
		if err := errors.Join(w.Produce(1, "led", led, 10), w.Produce(2, "followed", w.PartitionIn(healthy, "followed"), 10)); err != nil {
			t.Fatal(err)
		}
		w.Put(1, "later", 0, 10) // a broker names itself as the leader a moment before it takes records
		w.Put(1, "later", 1, 10)
		w.Configure(1, "led", "retention.ms", "1")
		rig.Until(t, "retention", func() bool {
			_, err := os.Stat(filepath.Join(healthy, "led-"+string('0'+led), "00000000000000000000.log"))
			return err != nil
		})
		w.WantMetric(1, "kafka_server_replicamanager_offlinereplicacount", "0")
		rig.AwaitAnswer(t, w.Brokers[1], "/readyz", "200 ok")

		repair()
		w.Put(2, "followed", w.PartitionIn(sick, "followed"), 10)
		rig.Until(t, "the removal of the moved replica", func() bool {
			_, err := os.Stat(filepath.Join(sick, "led-"+string('0'+hung)))
			return err != nil
		})
	})
}

// A broker whose metadata log cannot be written goes on sending heartbeats, but is not ready.
func TestBrokerWithoutNewMetadataIsNotReady(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		sick := t.TempDir()
		w := rig.NewWard(t, map[string]string{"broker.heartbeat.interval.ms": "100"}, map[string]string{"metadata.log.dir": sick, "broker.session.timeout.ms": "4000"})
		rig.AwaitAnswer(t, w.Brokers[1], "/readyz", "200 ok")
		repair := hangDisk(w, sick)
		rig.AwaitAnswer(t, w.Brokers[1], "/readyz", "503 the broker no longer applies metadata")
		repair()
		rig.AwaitAnswer(t, w.Brokers[1], "/readyz", "200 ok")
	})
}

// A topic is deleted and created again while a disk with its old folders hangs, also with a write in progress. The other
// disk goes on meanwhile, and the new topic works when the hung disk has failed.
func TestTopicIsCreatedAgainWhileADiskHangs(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		sick := t.TempDir()
		w, healthy := rig.OnTwoDisks(t, sick, map[string]string{"log.dir.failure.timeout.ms": "4000", "replica.lag.time.max.ms": "600000",
			"replica.fetch.backoff.ms": "100"})
		for _, topic := range []string{"idle", "kept"} {
			w.Create(topic, 2, "1", 1, 2)
			w.Put(1, topic, 0, 10)
			w.Put(1, topic, 1, 10)
		}
		hangDisk(w, sick)
		w.HangWrites(sick)
		deleted := []string{"idle", "led", "followed"}
		w.Ask(2, &kmsg.DeleteTopicsRequest{Version: 3, TopicNames: deleted, TimeoutMillis: 30_000})
		rig.Until(t, "the deletion on the healthy disk", func() bool {
			renamed, _ := filepath.Glob(filepath.Join(healthy, "*-delete"))
			return len(renamed) == len(deleted)
		})
		for _, topic := range deleted {
			w.Create(topic, 2, "2", 1, 2)
		}
		w.Put(1, "kept", w.PartitionIn(healthy, "kept"), 10)
		rig.AwaitAnswer(t, w.Brokers[1], "/insyncz", "503")
		for _, topic := range deleted {
			for p := range int32(2) {
				w.Put(1, topic, p, 10)
			}
		}
	})
}

// A coordinator whose write hangs never answers again. Lists of groups do not wait for it, and a fetch does not wait for a
// partition whose first write hangs while it creates the folder.
func TestListsAndFetchesDoNotWaitForAHungDisk(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		sick, healthy := t.TempDir(), t.TempDir()
		w := rig.NewWard(t, map[string]string{"log.dir.failure.timeout.ms": "4000", "offsets.topic.num.partitions": "1",
			"offsets.topic.replication.factor": "1"}, rig.InDirs(t, sick, healthy))
		commit := &kmsg.OffsetCommitRequest{Version: 2, Group: "g", Generation: -1, RetentionTimeMillis: -1,
			Topics: []kmsg.OffsetCommitRequestTopic{{Topic: "t", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{}}}}}
		w.Create("t", 2, "1", 1)
		rig.Until(t, "a commit", func() bool {
			w.Ask(1, &kmsg.FindCoordinatorRequest{CoordinatorKey: "g"})
			return w.Ask(1, commit).(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode == 0
		})
		w.PartitionIn(sick, "__consumer_offsets")
		fetch := kmsg.NewPtrFetchRequest()
		fetch.Version, fetch.MaxBytes = 4, 1<<20
		fetch.Topics = []kmsg.FetchRequestTopic{{Topic: "t", Partitions: []kmsg.FetchRequestTopicPartition{{Partition: 0}, {Partition: 1}}}}
		w.Ask(1, fetch) // chooses a disk for each partition

		hangDisk(w, sick)
		for _, req := range []kmsg.Request{w.ProduceRequest("t", 0, 1, 10), w.ProduceRequest("t", 1, 1, 10), commit} {
			_, _ = w.Try(1, 200*time.Millisecond, req)
		}
		w.Ask(1, fetch)
		rig.AwaitLine(t, w.Brokers[1], "Log directory failed")
		if code := w.Ask(1, kmsg.NewPtrListGroupsRequest()).(*kmsg.ListGroupsResponse).ErrorCode; code != 0 {
			t.Errorf("ListGroups: %v", kerr.ErrorForCode(code))
		}
	})
}

// A controller whose metadata log hangs cannot learn that it was replaced. It must not let a rolling restart go on.
func TestControllerWithAHungDiskIsNotReady(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		sick := t.TempDir()
		ctrl := rig.ControllerOn(t, sick, "600000")
		rig.DiskOf(ctrl, sick).SetFault(faultdisk.Fault{Hangs: true})
		rig.AwaitAnswer(t, ctrl, "/insyncz", "503 the disk of the metadata log")
	})
}
