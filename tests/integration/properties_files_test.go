package integration

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// The node writes snapshots, checkpoints and segments of the metadata log at the configured intervals. The
// defaults are a minute or longer.
func TestIntervalsOfFiles(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		data := t.TempDir()
		b := startBroker(t, "log.dirs="+data, "metadata.log.max.snapshot.interval.ms=100", "log.flush.offset.checkpoint.interval.ms=100",
			"log.flush.start.offset.checkpoint.interval.ms=100", "log.flush.interval.messages=1",
			"replica.high.watermark.checkpoint.interval.ms=10", "metadata.log.segment.ms=50")
		if _, err := b.produce(&kgo.Record{Value: []byte("x")}); err != nil {
			t.Fatal(err)
		}
		rig.AwaitFile(t, data+"/recovery-point-offset-checkpoint", `(?m)^t 0 1$`)
		for i, took := 0, time.Hour; i < 2 || took > 4*time.Second; i++ { // with the default interval, each round after the first takes five seconds
			if i == 8 {
				t.Fatalf("a high watermark is in the file only after %v", took)
			}
			began := time.Now()
			if err := b.Client.ProduceSync(t.Context(), &kgo.Record{Topic: "t"}).FirstErr(); err != nil {
				t.Fatal(err)
			}
			rig.AwaitFile(t, data+"/replication-offset-checkpoint", fmt.Sprintf(`(?m)^t 0 %d$`, i+2))
			took = time.Since(began)
		}
		req := kmsg.NewPtrDeleteRecordsRequest()
		part := kmsg.NewDeleteRecordsRequestTopicPartition()
		part.Offset = 1
		req.Topics = []kmsg.DeleteRecordsRequestTopic{{Topic: "t", Partitions: []kmsg.DeleteRecordsRequestTopicPartition{part}}}
		ask[*kmsg.DeleteRecordsResponse](b, req)
		rig.AwaitFile(t, data+"/log-start-offset-checkpoint", `(?m)^t 0 1$`)
		rig.AwaitFile(t, data+"/__cluster_metadata-0/*[1-9]-*.checkpoint", ``)
		b.changeMetadata("a second segment", func(time.Duration) bool {
			later, _ := filepath.Glob(data + "/__cluster_metadata-0/*[1-9]*.log")
			return len(later) > 0
		})
	})
}

// A record is on disk after flush.ms of its topic, or log.flush.interval.ms of the broker. By default, a log is
// flushed after 30 seconds without use.
func TestFlushIntervals(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		data, interval := t.TempDir(), "1"
		b := startBroker(t, "log.dirs="+data, "log.flush.offset.checkpoint.interval.ms=100", "replica.high.watermark.checkpoint.interval.ms=100")
		if _, err := kadm.NewClient(b.Client).CreateTopic(t.Context(), 1, 1, map[string]*string{"flush.ms": &interval}, "u"); err != nil {
			t.Fatal(err)
		}
		if err := b.Client.ProduceSync(t.Context(), &kgo.Record{Topic: "u"}).FirstErr(); err != nil {
			t.Fatal(err)
		}
		rig.AwaitFile(t, data+"/recovery-point-offset-checkpoint", `(?m)^u 0 1$`)
		if err := b.alter("", "log.flush.interval.ms", interval); err != nil {
			t.Fatal(err)
		}
		if _, err := b.produce(&kgo.Record{}); err != nil {
			t.Fatal(err)
		}
		rig.AwaitFile(t, data+"/recovery-point-offset-checkpoint", `(?m)^t 0 1$`)
	})
}

// A broker deletes a record that is older than the retention time of the broker or of the topic. The record is two
// hours old. With the default, it would be kept for a week.
func TestRetentionTimes(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		brokers := map[string]*broker{}
		for property, settings := range map[string][]string{"log.retention.ms=1000": nil, "log.retention.minutes=1": nil, "log.retention.hours=1": nil, "": {"retention.ms=1000"}} {
			b := startBroker(t, property, "log.retention.check.interval.ms=100")
			b.CreateWith("t", settings...)
			if err := b.Client.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Timestamp: time.Now().Add(-2 * time.Hour)}).FirstErr(); err != nil {
				t.Fatal(err)
			}
			brokers[property] = b
		}
		for property, b := range brokers {
			for end := time.Now().Add(30 * time.Second); ; time.Sleep(10 * time.Millisecond) {
				starts, err := kadm.NewClient(b.Client).ListStartOffsets(t.Context(), "t")
				if o, _ := starts.Lookup("t", 0); err == nil && o.Offset == 1 {
					break
				} else if time.Now().After(end) {
					t.Fatalf("the broker with %q has not deleted the record: %+v, %v", property, o, err)
				}
			}
		}
	})
}

// broker.id is another name of node.id. Without log.dirs the node uses log.dir.
func TestOtherNames(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		file := rig.Configuration(t)
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, []byte(strings.NewReplacer("log.dirs=", "log.dir=", "node.id=1", "broker.id=7").Replace(string(text))), 0o600); err != nil {
			t.Fatal(err)
		}
		rig.Launch(t, "format", "-c", file, "-t", node.ClusterID, "--standalone").AwaitExit(0)
		rig.Launch(t, "server", file).AwaitOutput("Kafka Server started")
		rig.AwaitFile(t, filepath.Join(filepath.Dir(file), "data", "__cluster_metadata-0", "*.log"), ``)
		rig.AwaitFile(t, filepath.Join(filepath.Dir(file), "data", "meta.properties"), `node\.id=7`)
	})
}

// With controlled.shutdown.enable=false a broker stops without asking the controller to move its leaderships.
func TestShutdownThatIsNotControlled(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		for setting, asks := range map[string]bool{"true": true, "false": false} {
			p := rig.Launch(t, "server", rig.Formatted(t, "controlled.shutdown.enable="+setting))
			p.AwaitOutput("Kafka Server started")
			p.Send(syscall.SIGTERM)
			if all := p.AwaitExit(0); strings.Contains(all, "to PENDING_CONTROLLED_SHUTDOWN") != asks {
				t.Errorf("controlled.shutdown.enable=%s: %s", setting, all)
			}
		}
	})
}

// metadata.log.dir: the metadata log is in a directory of its own.
func TestMetadataDirectory(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		dir := t.TempDir()
		b := startBroker(t, "metadata.log.dir="+dir)
		if err := b.Create("in-the-log", 1, 1); err != nil {
			t.Fatal(err)
		}
		rig.AwaitFile(t, dir+"/__cluster_metadata-0/*.log", "in-the-log")
	})
}

// A node that was killed, started and stopped keeps the high watermarks of partitions that nobody has used since.
func TestHighWatermarksOfUnusedPartitions(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		data := t.TempDir()
		file := rig.Formatted(t, "log.dirs="+data, "replica.high.watermark.checkpoint.interval.ms=10")
		b := &broker{rig.StartFormatted(t, file)}
		if _, err := b.produce(&kgo.Record{}); err != nil {
			t.Fatal(err)
		}
		saved := `(?m)^t 0 1$`
		rig.AwaitFile(t, data+"/replication-offset-checkpoint", saved)
		b.Kill()
		b.AwaitExit(-1)
		b = &broker{rig.StartFormatted(t, file)}
		b.Send(syscall.SIGTERM)
		b.AwaitExit(0)
		rig.AwaitFile(t, data+"/replication-offset-checkpoint", saved)
	})
}
