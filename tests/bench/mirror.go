package main

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"os/exec"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/rig/node"
)

const backlogPartitions, mirroredBytes = 12, 1024 // of a record's value

// ofMirror returns measurements in which Kafka's column is MirrorMaker 2.
func ofMirror() []measurement {
	const regions = 40 * time.Millisecond
	copying := func(name, where string, roundTrip time.Duration) measurement {
		return measurement{name: name, subject: mirroring, run: onSites(roundTrip, copyBacklog), rows: []row{
			shows("MBps", "a mirror copies lz4 batches "+where+": rate", "MB/s", atLeast(2).times(kafka)),
			shows("cpu_s_per_gib", "… its CPU", "s/GiB", partOfKafka(5)),
			shows("peak_mib", "… its peak memory", "MiB", partOfKafka(5)),
		}}
	}
	following := func(name, shape string, topics int) measurement {
		return measurement{name: name, subject: mirroring, run: onSites(regions, followAndSwitch(topics)), kafka: noRound, rows: []row{
			shows("lag_p99_ms", "a mirror follows "+shape+": lag, p99", "ms"),
			shows("busy_pct", "… its CPU, of one core", "%"),
			shows("idle_pct", "… when idle", "%"),
			shows("peak_mib", "… its peak memory", "MiB"),
			shows("promote_s", "… a planned switch", "s"),
		}}
	}
	return []measurement{
		onlyByName(copying("mirror-copy-0ms", "on loopback", 0)),
		copying("mirror-copy-40ms", "over 40 ms", regions),
		onlyByName(following("mirror-partitions", "20 topics of 100 partitions", 20)),
		following("mirror-topics", "2,000 topics of one partition", followedPartitions),
	}
}

// copyBacklog copies twice the payload. The first half is not counted, so that a JVM has started and compiled its code.
func copyBacklog(ctx context.Context, s *sites, sw node.Software) (figures, error) {
	topic, err := s.newTopic(s.source.Server, "-partitions", fmt.Sprint(backlogPartitions))
	if err != nil {
		return nil, err
	}
	_, err = s.kb(s.source.Server, "flood", "-t", topic, "-compression", "lz4", "-size", fmt.Sprint(mirroredBytes), "-batch", "65536",
		"-per-request", fmt.Sprint(backlogPartitions), "-warm", "0s", "-d", stepLimit.String(), "-bytes", fmt.Sprint(2**mib<<20))
	if err != nil {
		return nil, err
	}
	_, records, err := s.source.ends(ctx, topic)
	if err = errors.Join(err, exec.Command("sync").Run()); err != nil {
		return nil, err
	}
	touchMemoryForPayload(1)
	if err := s.startCopier(sw); err != nil {
		return nil, err
	}
	before, err := s.awaitCopy(ctx, records/2, topic)
	if err != nil {
		return nil, err
	}
	pid := s.copier.Process.Pid
	began, cpu := time.Now(), cpuSeconds(pid)
	if _, err := s.awaitCopy(ctx, records, topic); err != nil {
		return nil, err
	}
	bytes := float64((records - before) * mirroredBytes)
	if bytes <= 0 {
		return nil, errors.New("the copy was too quick to be measured; raise -bytes")
	}
	f := figures{
		"MBps":          bytes / 1e6 / time.Since(began).Seconds(),
		"cpu_s_per_gib": (cpuSeconds(pid) - cpu) / (bytes / (1 << 30)),
		"peak_mib":      peakRSS(pid),
		"stored_pct":    100 * 1e6 * folderMB(s.source.LogDir()) / float64(records*mirroredBytes),
	}
	return f, s.checkRecords(ctx, topic)
}

// checkRecords returns an error unless each partition has the same values in both clusters, in the same order.
func (s *sites) checkRecords(ctx context.Context, topics ...string) error {
	want, err := s.source.checksums(ctx, topics)
	if err != nil {
		return err
	}
	got, err := s.destination.checksums(ctx, topics)
	if err == nil && !maps.Equal(got, want) {
		err = errors.New("the copy has other records than its source")
	}
	return err
}

type topicPartition struct {
	topic     string
	partition int32
}

func (s site) checksums(ctx context.Context, topics []string) (map[topicPartition]uint32, error) {
	_, left, err := s.ends(ctx, topics...)
	if err != nil {
		return nil, err
	}
	cl, err := kgo.NewClient(kgo.SeedBrokers(s.Addr()), kgo.ConsumeTopics(topics...))
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	sums := map[topicPartition]uint32{}
	for left > 0 {
		fetches := cl.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return nil, err
		}
		fetches.EachRecord(func(r *kgo.Record) {
			tp := topicPartition{r.Topic, r.Partition}
			sums[tp] = crc32.Update(sums[tp], crc32.IEEETable, r.Value)
			left--
		})
	}
	return sums, nil
}
