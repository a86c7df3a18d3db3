package integration

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sys/unix"

	"github.com/gregorbroker/gregor/node/cluster"
	"github.com/gregorbroker/gregor/storage/segment"
	"github.com/gregorbroker/gregor/storage/vfs"
	"github.com/gregorbroker/gregor/tests/rig"
)

// sendingCluster has real files and sockets. Broker 2 leads the topic t, and broker 3 follows. Broker 2 has written the
// records a moment ago, so only the connection reads them when a consumer fetches a whole segment.
type sendingCluster struct {
	*rig.Rig
	folder string // of broker 2's replica
}

// The segments of a sendingCluster begin at 0 and 6. Each is large enough for sendfile.
const sentRecords, sentBytes = 12, 10_000

func sentValue(offset int64) string { return fmt.Sprintf("%0*d", sentBytes, offset) }

func startSending(t *testing.T, encrypted bool) sendingCluster {
	o := rig.Options{Nodes: 3, Controllers: 1, Dir: t.TempDir(), TLS: encrypted}
	o.Properties = map[string]string{"auto.leader.rebalance.enable": "false"}
	c := sendingCluster{Rig: rig.StartOnSockets(t, o)}
	configs := map[string]string{"internal.segment.bytes": "65000", "compression.type": "uncompressed"}
	c.CreateTopic("t", configs, []int32{2, 3})
	for offset := range int64(sentRecords) {
		c.Must(c.Client.ProduceSync(c.Ctx, &kgo.Record{Topic: "t", Value: []byte(sentValue(offset))}).FirstErr())
	}
	c.Must(c.WithFiles(cluster.Disk{Node: 2, LogDir: 1}, func(_ vfs.FS, dir string) (err error) {
		c.folder, err = filepath.EvalSymlinks(dir + "/t-0")
		return err
	}))
	return c
}

func (c sendingCluster) segment(base int) string { return fmt.Sprintf("%s/%020d.log", c.folder, base) }

// expectRecords waits until a consumer has all records. Like an application, it goes on after CORRUPT_MESSAGE.
func (c sendingCluster) expectRecords() {
	start := map[string]map[int32]kgo.Offset{"t": {0: kgo.NewOffset().AtStart()}}
	client := c.NewClient(kgo.ConsumePartitions(start))
	ctx, cancel := context.WithTimeout(c.Ctx, time.Minute)
	defer cancel()
	for next := int64(0); next < sentRecords; {
		for _, r := range client.PollFetches(ctx).Records() {
			if r.Offset != next || next < sentRecords && string(r.Value) != sentValue(next) {
				c.T.Fatalf("got a wrong record for offset %d", next)
			}
			next++
		}
		if ctx.Err() != nil {
			c.T.Fatalf("offset %d never came", next)
		}
	}
}

// breakReads replaces this process's descriptor of a file by one that can only write.
func (c sendingCluster) breakReads(name string) {
	writeOnly, err := os.OpenFile(name, os.O_WRONLY, 0)
	c.Must(err)
	defer writeOnly.Close()
	links, err := filepath.Glob("/proc/self/fd/*")
	c.Must(err)
	for _, link := range links {
		fd, _ := strconv.Atoi(filepath.Base(link))
		if target, _ := os.Readlink(link); target == name && fd != int(writeOnly.Fd()) {
			c.Must(unix.Dup3(int(writeOnly.Fd()), fd, unix.O_CLOEXEC))
			return
		}
	}
	c.T.Fatalf("%s is not open", name)
}

func withAndWithoutTLS(t *testing.T, test func(c sendingCluster)) {
	for name, encrypted := range map[string]bool{"sendfile": false, "tls": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(startSending(t, encrypted))
		})
	}
}

// KAFKA-16304.
func TestSegmentThatCannotBeSentFailsItsDisk(t *testing.T) {
	withAndWithoutTLS(t, func(c sendingCluster) {
		c.breakReads(c.segment(6))
		c.expectRecords()
		c.Until("the disk has failed", func() bool { return c.Logged("Log directory failed") == 1 })
		if leader := c.LeaderOf("t", 0); leader != 3 {
			c.T.Errorf("broker %d leads", leader)
		}
	})
}

func TestSegmentThatAQueueCannotReadFailsItsDisk(t *testing.T) {
	c := startSending(t, false)
	c.ConfigureGroup("g", "share.auto.offset.reset", "earliest")
	c.breakReads(c.segment(0))
	worker := c.NewClient(kgo.ShareGroup("g"), kgo.ConsumeTopics("t"))
	c.Until("the disk has failed", func() bool {
		ctx, cancel := context.WithTimeout(c.Ctx, 100*time.Millisecond)
		defer cancel()
		worker.PollFetches(ctx)
		return c.Logged("Log directory failed") == 1
	})
}

func TestOpenSegmentsThatHaveBecomeShorterAreRepaired(t *testing.T) {
	withAndWithoutTLS(t, func(c sendingCluster) {
		c.Must(os.Truncate(c.segment(0), 5*sentBytes/2))
		c.Must(os.Truncate(c.segment(6), 5*sentBytes/2))
		c.expectRecords()
		for _, line := range []string{"A damaged segment was replaced", "A damaged batch was replaced"} {
			c.Until(line, func() bool { return c.Logged(line) > 0 })
		}
		if c.Logged("Log directory failed") > 0 {
			c.T.Error("the disk has failed")
		}
	})
}

// No reader meets the end of the file, because the append fills the gap with zeros.
func TestSegmentThatHasBecomeShorterBeforeAnAppendIsRepaired(t *testing.T) {
	c := startSending(t, false)
	c.Must(os.Truncate(c.segment(6), 7*sentBytes/2))
	c.Must(c.Client.ProduceSync(c.Ctx, &kgo.Record{Topic: "t", Value: []byte("fits")}).FirstErr())
	c.Until("the repair of three batches", func() bool { return c.Logged("A damaged batch was replaced") >= 3 })
	c.expectRecords()
}

// The changed page is in the cache, as if another program had read it from the disk.
func TestRecordThatChangesAfterItWasWrittenIsRepaired(t *testing.T) {
	c := startSending(t, false)
	f, err := os.OpenFile(c.segment(6), os.O_WRONLY, 0)
	c.Must(err)
	_, err = f.WriteAt([]byte("9"), 5*sentBytes/2)
	c.Must(errors.Join(err, f.Close()))
	time.Sleep(segment.VerifiedForMs * time.Millisecond)
	c.expectRecords()
}
