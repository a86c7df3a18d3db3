package windows

import (
	"fmt"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/rig"
)

const quickCleanup = `--override log.cleaner.backoff.ms=100 --override log.retention.check.interval.ms=100
	--override log.initial.task.delay.ms=0 --override log.segment.delete.delay.ms=0`

// fill creates a topic, and writes 32 segments with the key "k" to it.
func (w *workstation) fill(topic string) {
	w.Helper()
	w.run("topic create "+topic+" --config segment.bytes=1048576", "created")
	w.produce(topic+" -k :", strings.Repeat("k:"+strings.Repeat("x", 900_000)+"\n", 32))
}

// stallConsumer asks for more records than a socket holds, and reads one byte. So the first segment stays open.
func (w *workstation) stallConsumer(topic string) net.Conn {
	c, err := net.Dial("tcp", w.address("127.0.0.1"))
	rig.Must(w, err)
	w.Cleanup(func() { c.Close() })
	partition := kmsg.NewFetchRequestTopicPartition()
	partition.PartitionMaxBytes = 1 << 20
	fetch := kmsg.NewPtrFetchRequest()
	fetch.Version = 11
	fetch.Topics = []kmsg.FetchRequestTopic{{Topic: topic, Partitions: []kmsg.FetchRequestTopicPartition{partition}}}
	for id := range int32(32) {
		_, err = c.Write(kmsg.NewRequestFormatter().AppendRequest(nil, fetch, id))
		rig.Must(w, err)
	}
	_, err = io.ReadFull(c, make([]byte, 1))
	rig.Must(w, err)
	return c
}

func TestCompaction(t *testing.T) {
	w := newWorkstation(t)
	p := w.start(quickCleanup)
	w.fill("state")
	w.produce("state -k :", "k:last\n")
	slow := w.stallConsumer("state")
	w.run("config set topic state cleanup.policy=compact --execute", "")
	const compacted = "^x+\nx+\nlast\n$" // one record of the sealed segments, and the active segment
	w.await("consume state", compacted)
	slow.Close()
	w.stop(p)
	w.run("check gregor-data", "")
	w.start(quickCleanup)
	w.run("consume state", compacted)
}

func TestRetentionBesideASlowConsumer(t *testing.T) {
	w := newWorkstation(t)
	p := w.start(quickCleanup)
	w.fill("events")
	slow := w.stallConsumer("events")
	w.run("config set topic events retention.bytes=1 --execute", "")
	w.await("consume events", "^x+\n$")
	slow.Close()
	w.awaitFiles(1, `gregor-data\events-0\*.log*`)
	w.stop(p)
}

func TestDeletionBesideASlowConsumer(t *testing.T) {
	w := newWorkstation(t)
	p := w.start(quickCleanup + " --override gregor.topic.undelete.ms=0")
	w.fill("greetings")
	slow := w.stallConsumer("greetings")
	w.run("topic delete greetings --execute", "deleted")
	w.writeGreeting()
	w.readGreeting()
	slow.Close()
	w.awaitFiles(1, `gregor-data\greetings-0*`)
	w.stop(p)
}

func TestAKilledNodeKeepsRecordsAndOffsets(t *testing.T) {
	w := newWorkstation(t)
	p := w.start("")
	w.run("topic create orders", "created")
	for round := range 3 {
		w.produce("orders", fmt.Sprintln(round))
		w.run("consume orders --group shop", fmt.Sprintf("^%d\n(gregor: .*\n)?$", round))
		p.Kill()
		p = w.start("")
	}
	w.run("consume orders", "^0\n1\n2\n$")
	w.stop(p)
}

func TestMoveToAnotherLogDirectory(t *testing.T) {
	w := newWorkstation(t)
	p := w.start(`--override log.dirs=.\disks\a,.\disks\b`)
	w.run(`logdir cordon --broker 1`, "", w.path(`disks\b`))
	w.writeGreeting()
	w.awaitFiles(1, `disks\a\greetings-0`)
	w.run(`logdir uncordon --broker 1`, "", w.path(`disks\b`))
	w.run("logdir move greetings --broker 1 --to", "", w.path(`Disks\b`)+`\`)
	w.awaitFiles(1, `disks\b\greetings-0`)
	w.readGreeting()
	w.stop(p)
}
