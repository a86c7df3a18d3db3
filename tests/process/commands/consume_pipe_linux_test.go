package commands

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/rig"
)

func numberedJobs(count int) (jobs []string) {
	for i := range count {
		jobs = append(jobs, fmt.Sprint("job", i, "."))
	}
	return jobs
}

// startInto starts a command with the cluster's address, and returns once the test has read a text from its pipe.
func (q *queueCluster) startInto(line, text string) *runningCommand {
	q.t.Helper()
	running := startPiped(q.t, append(strings.Split(line, " "), "-b", strings.Join(q.Addrs(), ","))...)
	running.await(text)
	return running
}

func TestAGroupKeepsWhatAClosedPipeLeaves(t *testing.T) {
	q := startQueueCluster(t, 1, rig.Topic{Name: "jobs"})
	q.run("share create queue jobs --retry-delay 0", 0, "created")
	q.produce(q.cl, "jobs", 0, numberedJobs(700)...)
	for _, line := range []string{"consume jobs -g reader", "consume jobs -g member -f", "consume jobs --share queue -f"} {
		head := q.startInto(line, "job4.")
		q.Must(head.pipe.Close())
		if said := head.AwaitExit(1); !strings.Contains(said, "the group keeps the records") {
			t.Errorf("%s said %q", line, said)
		}
	}
	q.run("consume jobs -g reader -n 1", 0, `^job5\.\n$`)
	q.run("consume jobs -g member -n 1", 0, `^job5\.\n$`)
	q.answer("queue", "jobs", 695, func(r *kgo.Record) {
		if r.Ack(kgo.AckAccept); r.Offset < 5 || r.Offset > 5 && r.DeliveryCount() != 1 {
			t.Errorf("job %d has delivery %d", r.Offset, r.DeliveryCount())
		}
	}).Close()
}

func TestKafkasConsumersKeepWhatAClosedPipeLeaves(t *testing.T) {
	q := startQueueCluster(t, 1, rig.Topic{Name: "jobs"})
	q.run("share create queue jobs --retry-delay 0", 0, "created")
	q.produce(q.cl, "jobs", 0, numberedJobs(50)...)
	for _, line := range []string{"kafka-console-consumer.sh --from-beginning --group member", "kafka-console-share-consumer.sh --group queue"} {
		head := startPiped(t, append(strings.Split(line, " "), "--topic", "jobs", "--bootstrap-server", q.Addrs()[0])...)
		head.await("job4.")
		q.Must(head.pipe.Close())
		head.AwaitExit(0)
	}
	q.run("consume jobs -g member -n 1", 0, `^job5\.\n$`)
	q.awaitLag("queue", 1, 45)
}

func TestASlowReaderKeepsTheLockOfItsNextJob(t *testing.T) {
	q := startQueueCluster(t, 1, rig.Topic{Name: "jobs"})
	q.run("share create queue jobs --retry-delay 0", 0, "created")
	q.run("config set group queue share.record.lock.duration.ms=15000", 0, "")
	q.produce(q.cl, "jobs", 0, numberedJobs(3)...)
	loop := q.startInto("consume jobs --share queue -f", "job0.")
	q.Until("the member renews a lock", func() bool {
		renewed, _ := q.metricWith("kafka_server_sharegroupmetrics_recordacknowledgements_total", `ack_type="Renew"`)
		return renewed > 0
	})
	loop.await("job2.")
	q.awaitLag("queue", 1, 0)
	loop.interrupt(0)
}
