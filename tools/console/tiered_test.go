package console_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/gregorbroker/gregor/gregortest"
	"github.com/gregorbroker/gregor/tools/admin/topic"
	"github.com/gregorbroker/gregor/tools/console/web"
)

func TestRecordsInTieredStorage(t *testing.T) {
	t.Parallel()
	const batches, perBatch = 12, 10
	store := t.TempDir()
	c, cl := startRecordsCluster(t, gregortest.ClusterOptions{
		Properties: map[string]string{"gregor.remote.storage.url": "file://" + store, "rlmm.config.remote.log.metadata.topic.num.partitions": "1",
			"remote.log.manager.task.interval.ms": "20", "log.retention.check.interval.ms": "20", "log.initial.task.delay.ms": "0"},
		Topics: []gregortest.Topic{{Name: "archive", Configs: map[string]string{"remote.storage.enable": "true", "segment.ms": "1", "local.retention.bytes": "1"}}}}, "")
	records := numberedRecords(batches*perBatch, 1)
	for i := range batches { // the timestamps put each batch into its own segment
		writeRecords(t, cl, "archive", records[i*perBatch:][:perBatch]...)
	}
	waitUntil(t, "only the last segment is local", func() bool {
		list, err := topic.Describe(t.Context(), cl, "archive")
		if err != nil || list[0].Partitions[0].Tiers == nil {
			return false
		}
		return list[0].Partitions[0].Tiers.LocalStart >= (batches-1)*perBatch
	})
	b := open(t, c, "")
	waitUntil(t, "the page shows the size of the store, which may still get the last segment", func() bool {
		return strings.Contains(b.get("/topics/archive").text(), "In tiered storage "+web.Bytes(segmentBytes(store)))
	})
	b.await("/topics/archive", "Records 120", "0 120 120")
	b.await("/topics", "archive In sync 1 1 120")

	newest := b.records("/topics/archive/records").hasValues(counting(119, 70)...)
	newest.follow("Older").hasValues(counting(69, 20)...).follow("Older").hasValues(counting(19, 0)...).click("7").has("Send again")
	from := recordsEpoch.Add(15 * time.Second).Format(time.RFC3339)
	until := recordsEpoch.Add(17500 * time.Millisecond).Format(time.RFC3339Nano)
	b.searched(web.URL("/topics/archive/records", "from", from, "until", until)).hasValues("15", "16", "17")
	found := b.searched("/topics/archive/records?q=^.?3$&by=regex").hasValues("93", "83", "73", "63", "53", "43", "33", "23", "13", "3")
	if _, lines := b.download(found.link("All as JSON lines")); strings.Count(lines, "\n") != 10 || !strings.Contains(lines, `"offset":3,`) {
		t.Errorf("the export of the search is:\n%s", lines)
	}
	if _, lines := b.download("/topics/archive/records/export"); strings.Count(lines, "\n") != len(records) {
		t.Errorf("the export of the topic is:\n%s", lines)
	}
}

// segmentBytes returns the size of all segments in an object store that is a folder.
func segmentBytes(store string) (n int64) {
	segments, _ := filepath.Glob(filepath.Join(store, "*", "*", "*.log")) // the pattern is valid
	for _, path := range segments {
		if info, err := os.Stat(path); err == nil {
			n += info.Size()
		}
	}
	return n
}
