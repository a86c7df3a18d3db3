package integration

import (
	"errors"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/storage/segment"
	"github.com/gregorbroker/gregor/storage/vfs"
	"github.com/gregorbroker/gregor/tests/rig"
)

// timedCluster is one broker with the topic t. Its first segment has room for 20 records. Record n is n hours newer than record 0.
type timedCluster struct {
	*rig.Rig
	first time.Time
	next  int
}

func startTimed(t *testing.T) *timedCluster {
	properties := map[string]string{"log.retention.check.interval.ms": "500", "log.initial.task.delay.ms": "0"}
	c := rig.Start(t, rig.Options{Nodes: 1, LogDirs: 1, Properties: properties}, kgo.ProducerBatchCompression(kgo.NoCompression()))
	c.CreateTopic("t", map[string]string{"segment.bytes": "2050000", "flush.messages": "1"}, []int32{1})
	return &timedCluster{Rig: c, first: time.Now().Add(-100 * time.Hour)}
}

func (c *timedCluster) timeOf(record int) time.Time {
	return c.first.Add(time.Duration(record) * time.Hour)
}

func (c *timedCluster) produce(records int) {
	for range records {
		record := &kgo.Record{Topic: "t", Value: make([]byte, 100_000), Timestamp: c.timeOf(c.next)}
		c.Must(c.Client.ProduceSync(c.Ctx, record).FirstErr())
		c.next++
	}
}

// cutTimeIndex leaves two entries in the first time index, as they were written while the segment was active.
func (c *timedCluster) cutTimeIndex() {
	c.Must(c.WithFiles(rig.Disk{Node: 1, LogDir: 1}, func(fsys vfs.FS, dir string) error {
		f, err := fsys.OpenFile(dir+"/t-0/"+segment.FileName(0, segment.TimeSuffix), os.O_RDWR)
		if err != nil {
			return err
		}
		return errors.Join(f.Truncate(2*12), f.Sync(), f.Close())
	}))
}

// expectSearches searches for the time of each record.
func (c *timedCluster) expectSearches(when string) {
	c.T.Helper()
	for record := range c.next {
		var got int64
		c.Await(func() error {
			listed, err := c.Admin.ListOffsetsAfterMilli(c.Ctx, c.timeOf(record).UnixMilli(), "t")
			found, ok := listed.Lookup("t", 0)
			if err == nil && !ok {
				err = errors.New("the answer is missing the partition")
			}
			got = found.Offset
			return errors.Join(err, listed.Error())
		})
		if got != int64(record) {
			c.T.Fatalf("%s, the search for the time of record %d returns offset %d", when, record, got)
		}
	}
}

func TestSearchByTimeAfterAPowerCutThatFollowsARoll(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startTimed(t)
		c.produce(3)
		c.Stop(1) // the first entries of the indexes are durable now
		c.Restart(1)
		c.produce(19)
		c.PowerOff(1)
		c.Restart(1)
		c.expectSearches("after the power cut")
		time.Sleep(3 * time.Second) // nothing shows when the broker closes a sealed segment that nobody reads
		c.Stop(1)
		c.Restart(1)
		c.expectSearches("after the power cut and a clean restart")
	})
}

// An earlier release has left the short index. Retention must count from the segment's newest record.
func TestShortTimeIndexNeitherHidesNorExpiresRecords(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startTimed(t)
		c.produce(22)
		c.Stop(1)
		c.cutTimeIndex()
		c.Restart(1)
		c.expectSearches("with a short time index")

		c.Stop(1)
		c.cutTimeIndex()
		c.Restart(1)
		retention := kadm.AlterConfig{Name: "retention.ms", Value: new(fmt.Sprint(time.Since(c.timeOf(10)).Milliseconds()))}
		altered, err := c.Admin.AlterTopicConfigs(c.Ctx, []kadm.AlterConfig{retention}, "t")
		c.Must(err)
		c.Must(altered[0].Err)
		c.CreateTopic("old", map[string]string{"retention.ms": "1"}, []int32{1})
		for end := range int64(2) { // the second deletion shows that a whole pass of retention has ended
			c.Must(c.Client.ProduceSync(c.Ctx, &kgo.Record{Topic: "old", Timestamp: c.first}).FirstErr())
			c.Until("retention has deleted the record of the other topic", func() bool {
				starts, err := c.Admin.ListStartOffsets(c.Ctx, "old")
				start, _ := starts.Lookup("old", 0)
				return err == nil && start.Offset > end
			})
		}
		c.expectSearches("after retention")
	})
}
