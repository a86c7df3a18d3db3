package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/rig/node"
)

const (
	backlogBytes, backlogValueBytes = 768 << 20, 1024
	backlogRecords                  = backlogBytes / backlogValueBytes
)

// backlog is a topic that a consumer reads after an outage, from a disk without a limit.
type backlog struct {
	name, what string
	partitions int
	cached     bool
}

func ofBacklogs() (s stage) {
	cheaper := atMost(.7).times(kafka)
	for _, x := range []backlog{
		{"backlog-48", "a backlog on the disk, 48 partitions", 48, false},
		{"backlog-1000", "a backlog on the disk, 1,000 partitions", 1000, false},
		{"backlog-cached", "a backlog in the page cache, 1,000 partitions", 1000, true},
	} {
		s.measurements = append(s.measurements, measurement{name: x.name, subject: backlogs, run: onNode(x.read), kafka: afterWarmUp, rows: []row{
			shows("franz_cpu", x.what+": CPU with franz-go", "s/GiB", cheaper).withFloor("floor_cpu"),
			shows("franz_MBps", "… rate", "MB/s", atLeast(1).times(kafka)).withFloor("floor_MBps"),
			shows("librdkafka_cpu", "… CPU with librdkafka", "s/GiB", cheaper).withFloor("floor_cpu"),
			shows("java_cpu", "… CPU with Java", "s/GiB", cheaper).withFloor("floor_cpu"),
		}})
	}
	s.measurements = append(s.measurements, measurement{
		name: "backlog-restart", subject: backlogs, run: onNode(readAfterRestart), rows: []row{
			shows("disk_cpu", "a backlog on the disk after a restart, 48 partitions: CPU with franz-go", "s/GiB", cheaper),
			shows("disk_MBps", "… rate", "MB/s", atLeast(1).times(kafka)),
			shows("cached_cpu", "a backlog in the page cache after a restart: CPU with franz-go", "s/GiB", cheaper),
			shows("cached_MBps", "… rate", "MB/s", atLeast(1).times(kafka)),
		}})
	return s
}

// readAfterRestart reads records that an earlier process has written. Another topic first lets a new JVM compile its code.
func readAfterRestart(b *bench, s *node.Server) (figures, error) {
	warmUp := backlog{name: "backlog-48", partitions: 48}
	topics := map[string]backlog{
		"disk":   {name: "restart-disk", partitions: 48},
		"cached": {name: "restart-cached", partitions: 48, cached: true},
	}
	if err := errors.Join(warmUp.writeOnce(b, s), topics["disk"].writeOnce(b, s), topics["cached"].writeOnce(b, s)); err != nil {
		return nil, err
	}
	if _, err := s.Term(time.Minute); err != nil {
		return nil, err
	}
	if err := s.Start(); err != nil {
		return nil, err
	}
	for range 4 {
		if _, err := warmUp.consumeWithFranz(b, s); err != nil {
			return nil, err
		}
	}
	out := figures{}
	for _, name := range []string{"cached", "disk"} {
		if err := topics[name].prepareCache(b, s); err != nil {
			return nil, err
		}
		f, err := topics[name].consumeWithFranz(b, s)
		if err != nil {
			return nil, err
		}
		out[name+"_cpu"], out[name+"_MBps"] = f["cpu_s_per_gib"], f["MBps"]
	}
	return out, nil
}

func (x backlog) consumeWithFranz(b *bench, s *node.Server) (figures, error) {
	return b.kb(s, "consume", "-t", x.name, "-bytes", fmt.Sprint(backlogBytes), "-partition-bytes", fmt.Sprint(1<<20))
}

// read lets each consumer read the whole topic. All rounds use one topic, because Apache Kafka needs long to create it.
func (x backlog) read(b *bench, s *node.Server) (figures, error) {
	if err := x.writeOnce(b, s); err != nil {
		return nil, err
	}
	type reader struct {
		name string
		read func() (figures, error)
	}
	readers := []reader{
		{"franz", func() (figures, error) { return x.consumeWithFranz(b, s) }},
		{"librdkafka", func() (figures, error) { return b.consumeWithPython(s, x.name, backlogBytes) }},
		{"floor", func() (figures, error) { return b.exec("files-floor", "-dir", s.LogDir(), "-t", x.name) }},
	}
	if b.hasKafka() {
		readers = append(readers, reader{"java", func() (figures, error) { return b.consumeWithJava(s, x.name) }})
	}
	out := figures{}
	for _, r := range readers {
		if err := x.prepareCache(b, s); err != nil {
			return nil, err
		}
		f, err := r.read()
		if err != nil {
			return nil, err
		}
		out[r.name+"_cpu"], out[r.name+"_MBps"] = f["cpu_s_per_gib"], f["MBps"]
	}
	return out, nil
}

func (x backlog) writeOnce(b *bench, s *node.Server) error {
	if len(foldersOf(s, x.name)) > 0 {
		return nil
	}
	if _, err := b.kb(s, "create", "-t", x.name, "-partitions", fmt.Sprint(x.partitions)); err != nil {
		return err
	}
	return writeBacklog(s, x.name, x.partitions)
}

func (x backlog) prepareCache(b *bench, s *node.Server) error {
	if x.cached { // the kernel may have evicted pages since the last reader
		_, err := b.exec("files-floor", "-dir", s.LogDir(), "-t", x.name)
		return err
	}
	err := chillTopic(s, x.name)
	touchMemory(backlogBytes >> 20)
	return err
}

// writeBacklog writes batches of 64 KiB, and returns when the disk has them.
func writeBacklog(s *node.Server, topic string, partitions int) error {
	ctx, cancel := context.WithTimeout(context.Background(), stepLimit)
	defer cancel()
	cl, err := plainProducer([]string{s.Addr()}, topic, kgo.ProducerBatchMaxBytes(64<<10))
	if err != nil {
		return err
	}
	defer cl.Close()
	value, first := make([]byte, backlogValueBytes), kgo.AbortingFirstErrPromise(cl)
	rand.Read(value)
	for i := range backlogRecords {
		cl.Produce(ctx, &kgo.Record{Partition: int32(i * partitions / backlogRecords), Value: value}, first.Promise())
	}
	return errors.Join(first.Err(), exec.Command("sync").Run())
}

func foldersOf(s *node.Server, topic string) []string {
	folders, _ := filepath.Glob(filepath.Join(s.LogDir()+"*", topic+"-*"))
	return folders
}

func chillTopic(s *node.Server, topic string) (err error) {
	for _, dir := range foldersOf(s, topic) {
		err = errors.Join(err, chillFolder(dir))
	}
	return err
}

func (b *bench) hasKafka() bool { return b.software[0].Name == kafka }

func (b *bench) consumeWithJava(s *node.Server, topic string) (figures, error) {
	tool := b.home.Tool("kafka-consumer-perf-test.sh", "--bootstrap-server", s.Addr(), "--topic", topic,
		"--num-records", fmt.Sprint(backlogRecords), "--timeout", fmt.Sprint(stepLimit.Milliseconds()))
	return serverCPUOf(tool, s, backlogBytes)
}

func ofNewReplica() measurement {
	return measurement{name: "backlog-replica", subject: backlogs, run: onCluster(replicateBacklog), kafka: oneRound, rows: []row{
		shows("cpu_s_per_gib", "a new replica copies 1,000 partitions from the disk: CPU of all nodes", "s/GiB", atMost(.7).times(kafka)),
		shows("MBps", "… rate", "MB/s", atLeast(1).times(kafka)),
	}}
}

// replicateBacklog measures from the reassignment until node 2 is in all ISRs.
func replicateBacklog(c *cluster) (figures, error) {
	const partitions = 1000
	c.run++
	topic, leader := fmt.Sprint(roundTopics, c.run), c.nodes[0]
	if err := c.placePartitions(topic, partitions, []int32{1}); err != nil {
		return nil, err
	}
	if err := errors.Join(writeBacklog(leader, topic, partitions), chillTopic(leader, topic)); err != nil {
		return nil, err
	}
	touchMemory(2 * backlogBytes >> 20)
	var req kadm.AlterPartitionAssignmentsReq
	for p := range int32(partitions) {
		req.Assign(topic, p, []int32{1, 2})
	}
	ctx, cancel := context.WithTimeout(context.Background(), clusterLimit)
	defer cancel()
	began, used := time.Now(), c.sum(cpuSeconds)
	resp, err := kadm.NewClient(c.cl).AlterPartitionAssignments(ctx, req)
	if err := errors.Join(err, resp.Error()); err != nil {
		return nil, err
	}
	err = c.await(topic, c.nodes[:2])
	return figures{"cpu_s_per_gib": (c.sum(cpuSeconds) - used) * (1 << 30) / backlogBytes, "MBps": backlogBytes / 1e6 / time.Since(began).Seconds()}, err
}
