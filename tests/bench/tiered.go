package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/storage/objects/objectstest"
	"github.com/gregorbroker/gregor/tests/rig/apache"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

const (
	// storeDelay is added to each request of the store.
	storeDelay = 30 * time.Millisecond

	// Special timestamps of ListOffsets.
	latestOffset, earliestLocalOffset, latestTieredOffset = -1, -4, -5
)

// tieredSettings shortens the pauses of background tasks, so that a measurement's preparation ends sooner.
func tieredSettings(store map[string]string) map[string]string {
	settings := map[string]string{"remote.log.manager.task.interval.ms": "500", "log.retention.check.interval.ms": "500",
		"log.initial.task.delay.ms": "500", "log.segment.delete.delay.ms": "0", "log.retention.ms": "-1"}
	maps.Copy(settings, store)
	return settings
}

const storeURL = "gregor.remote.storage.url"

// withS3 returns a measurement that has an S3 server in another process. Apache Kafka has no client of S3.
func withS3(measure func(b *bench, sw node.Software, settings map[string]string) (figures, error)) func(*bench, node.Software) (figures, error) {
	return func(b *bench, sw node.Software) (figures, error) {
		cmd := exec.Command(b.kbench, "s3", "-d", storeDelay.String())
		stdout, err := cmd.StdoutPipe()
		if err == nil {
			err = cmd.Start()
		}
		if err != nil {
			return nil, err
		}
		defer func() { _, _ = cmd.Process.Kill(), cmd.Wait() }()
		lines := bufio.NewScanner(stdout)
		if !lines.Scan() {
			return nil, errors.New("kbench s3 has printed no URL")
		}
		return measure(b, sw, tieredSettings(map[string]string{storeURL: lines.Text(),
			"rsm.config.storage.aws.access.key.id": objectstest.AccessKeyID, "rsm.config.storage.aws.secret.access.key": objectstest.SecretAccessKey}))
	}
}

// awaitOffset waits until ListOffsets answers with at least the given offset for partition 0, and returns the answer.
func awaitOffset(cl *kgo.Client, topic string, timestamp, atLeast int64) (int64, error) {
	ctx, cancel := context.WithTimeout(context.Background(), stepLimit)
	defer cancel()
	req := kmsg.NewPtrListOffsetsRequest()
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: -1, Timestamp: timestamp}}}}
	for ; ; time.Sleep(100 * time.Millisecond) {
		resp, err := req.RequestWith(ctx, cl)
		if err == nil {
			p := resp.Topics[0].Partitions[0]
			if err = kerr.ErrorForCode(p.ErrorCode); err == nil && p.Offset >= atLeast {
				return p.Offset, nil
			}
		}
		if ctx.Err() != nil {
			return 0, fmt.Errorf("ListOffsets %d of %s has not reached %d: %w", timestamp, topic, atLeast, errors.Join(err, ctx.Err()))
		}
	}
}

// fillUntiered writes the payload to a new topic without remote storage, and waits until the disk has it.
func (l *lab) fillUntiered(topic string) error {
	if err := l.topic(topic, map[string]string{"segment.bytes": fmt.Sprint(*mib << 20 / 8)}); err != nil {
		return err
	}
	if _, err := l.kb(l.Server, "produce", "-t", topic, "-bytes", payload()); err != nil {
		return err
	}
	return exec.Command("sync").Run()
}

// moveToStore waits until all records of a topic are only in remote storage.
func (l *lab) moveToStore(topic string) error {
	end, err := awaitOffset(l.cl, topic, latestOffset, 1)
	if err := errors.Join(err, l.set(topic, "remote.storage.enable", "true"), l.set(topic, "local.retention.ms", "1")); err != nil {
		return err
	}
	if _, err = awaitOffset(l.cl, topic, earliestLocalOffset, end); err != nil {
		return err
	}
	time.Sleep(time.Second) // files are deleted in the background, which costs CPU
	return exec.Command("sync").Run()
}

func (l *lab) consume(topic string) (figures, error) {
	return l.kb(l.Server, "consume", "-t", topic, "-bytes", payload())
}

// discardAfterRestart reads a remote topic with consumers that decode no records. The restart empties the cache.
func (l *lab) discardAfterRestart(topic string, consumers int) (figures, error) {
	_, err := l.Term(time.Minute)
	if err := errors.Join(err, l.Start()); err != nil {
		return nil, err
	}
	if _, err := awaitOffset(l.cl, topic, latestTieredOffset, 0); err != nil {
		return nil, err
	}
	return l.kb(l.Server, "discard", "-t", topic, "-clients", fmt.Sprint(consumers))
}

// copyAndRead copies a topic to the store and reads it from there. The floors move the same bytes without a broker.
func copyAndRead(b *bench, sw node.Software, settings map[string]string) (figures, error) {
	const topic = "tiered"
	l, err := b.lab(sw, settings)
	if err != nil {
		return nil, err
	}
	defer l.close()
	if err := l.fillUntiered(topic); err != nil {
		return nil, err
	}
	local, errLocal := l.consume(topic)
	uploaded, errUpload := b.exec("upload", "-b", settings[storeURL], "-dir", filepath.Join(l.LogDir(), topic+"-0"))
	_, active := l.segments(topic)
	used := cpuSeconds(l.PID())
	if err := errors.Join(errLocal, errUpload, l.set(topic, "remote.storage.enable", "true")); err != nil {
		return nil, err
	}
	_, err = awaitOffset(l.cl, topic, latestTieredOffset, active-1)
	out := figures{"local_MBps": local["MBps"], "upload_cpu": uploaded["cpu_s_per_gib"], "copy_cpu": (cpuSeconds(l.PID()) - used) / uploaded["gib"]}
	if err := errors.Join(err, l.moveToStore(topic)); err != nil {
		return nil, err
	}
	cold, errCold := l.consume(topic)
	discarded, errOne := l.discardAfterRestart(topic, 1)
	many, errMany := l.discardAfterRestart(topic, 20)
	if err := errors.Join(errCold, errOne, errMany); err != nil {
		return nil, err
	}
	out["many_MBps"], out["many_mib"] = many["MBps"], peakRSS(l.PID())
	out["cold_MBps"], out["cold_cpu"], out["discard_MBps"] = cold["MBps"], cold["cpu_s_per_gib"], discarded["MBps"]
	// The floor is the faster of two: the defaults of Amazon's command-line tool, and those of the broker.
	for _, shape := range []struct{ requests, bytes int }{{10, 8 << 20}, {32, 4 << 20}} {
		f, failed := b.exec("download", "-b", settings[storeURL], "-t", topic, "-clients", fmt.Sprint(shape.requests), "-size", fmt.Sprint(shape.bytes))
		if err = errors.Join(err, failed); f["MBps"] > out["download_MBps"] {
			out["download_MBps"], out["download_cpu"] = f["MBps"], f["cpu_s_per_gib"]
		}
	}
	return out, err
}

// newTieredReplica adds a replica to a partition that has five times the payload, and 100 MB of it on the disk.
func newTieredReplica(b *bench, sw node.Software, settings map[string]string) (figures, error) {
	const topic, localBytes, segmentBytes = "tiered", 100_000_000, 25_000_000
	c := &cluster{bench: b, settings: settings}
	defer c.close()
	if err := c.start(sw); err != nil {
		return nil, err
	}
	leader, payload := &lab{b, c.nodes[0], c.cl}, *mib<<20*5
	err := errors.Join(c.place(topic, 1), c.await(topic, c.nodes[:1]), leader.set(topic, "segment.bytes", fmt.Sprint(segmentBytes)),
		leader.set(topic, "remote.storage.enable", "true"), leader.set(topic, "local.retention.bytes", fmt.Sprint(localBytes)))
	if err != nil {
		return nil, err
	}
	if _, err := c.exec("produce", "-b", c.addresses(), "-t", topic, "-bytes", fmt.Sprint(payload)); err != nil {
		return nil, err
	}
	_, active := leader.segments(topic)
	if _, err := awaitOffset(c.cl, topic, latestTieredOffset, active-1); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), clusterLimit)
	defer cancel()
	localMB := math.Inf(1)
	for ; localMB*1e6 > localBytes+2*segmentBytes && ctx.Err() == nil; time.Sleep(time.Second) {
		localMB = logMB(leader, topic)
	}
	var req kadm.AlterPartitionAssignmentsReq
	req.Assign(topic, 0, []int32{1, 2})
	began := time.Now()
	if resp, err := kadm.NewClient(c.cl).AlterPartitionAssignments(ctx, req); err != nil || resp.Error() != nil {
		return nil, errors.Join(err, resp.Error())
	}
	err = c.await(topic, c.nodes[:2])
	return figures{"sync_s": time.Since(began).Seconds(), "payload_gb": float64(payload) / 1e9, "local_mb": logMB(leader, topic)}, err
}

// logMB returns the size of a topic's local segments, without indexes.
func logMB(l *lab, topic string) (mb float64) {
	files, _ := filepath.Glob(filepath.Join(l.LogDir(), topic+"-0", "*.log"))
	for _, name := range files {
		if info, err := os.Stat(name); err == nil {
			mb += float64(info.Size()) / 1e6
		}
	}
	return mb
}

// readFromFolder reads two topics from LocalTieredStorage. The first one is not measured, because a JVM is slow until it
// has compiled its code.
func readFromFolder(b *bench, sw node.Software) (f figures, err error) {
	folder, err := os.MkdirTemp("", "gregor-bench-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(folder)
	home, err := apache.FetchRelease(filepath.Join(b.root, ".cache"), apache.Followed)
	if err != nil {
		return nil, err
	}
	settings, err := home.LocalTieredStorage(folder)
	if err != nil {
		return nil, err
	}
	l, err := b.lab(sw, tieredSettings(settings))
	if err != nil {
		return nil, err
	}
	defer l.close()
	for _, topic := range []string{"warm-up", "measured"} {
		if err := l.fillUntiered(topic); err != nil {
			return nil, err
		}
		if err := l.moveToStore(topic); err != nil {
			return nil, err
		}
		if f, err = l.consume(topic); err != nil {
			return nil, err
		}
	}
	return f, nil
}
