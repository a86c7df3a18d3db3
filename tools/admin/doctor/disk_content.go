package doctor

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/storage/logdir"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/tiered"
	"github.com/gregorbroker/gregor/tools/human"
)

const moreSpaceFix = "Add space, or run 'gregor cluster balance' if other disks have room"

// minSegmentBytes is the lowest value of segment.bytes.
const minSegmentBytes = 1 << 20

// topicSize is what a topic stores in one log directory.
type topicSize struct {
	name                    string
	bytes, largestPartition int64
}

// diskContent returns the end of a sentence that says what fills a disk, and the fix.
func (r diskChecks) diskContent(ctx context.Context, d *kmsg.DescribeLogDirsResponseDir) (content, fix string) {
	resp := r.replicas()
	if resp == nil {
		return "", moreSpaceFix
	}
	topics, stored := topicSizes(resp, d.Dir)
	var parts []string
	for _, t := range topics[:min(len(topics), 3)] {
		parts = append(parts, fmt.Sprintf("topic %s takes %s", t.name, human.Bytes(t.bytes)))
	}
	fix = moreSpaceFix
	if other := d.TotalBytes - d.UsableBytes - stored; other > stored {
		parts = slices.Insert(parts, 0, "files other than its replicas take "+human.Bytes(other))
		fix = "Find the other files with du, and remove those that are not gregor's. " + fix
	}
	if isWorthShrinking := len(topics) > 0 && topics[0].bytes > logdir.Reserve(d.TotalBytes); isWorthShrinking {
		name := topics[0].name
		keys := names(prop.CleanupPolicy, prop.SegmentBytes, prop.RemoteStorageEnable)
		settings := r.configs(ctx, r.broker, "disks", kmsg.ConfigResourceTypeTopic, []string{name}, keys...)[name]
		fix += shrinkAdvice(topics[0], settings)
	}
	return "; " + strings.Join(parts, ", "), fix
}

// topicSizes returns the topics with records in a directory, the largest first, and their sum.
func topicSizes(resp *kmsg.DescribeLogDirsResponse, dir string) (topics []topicSize, sum int64) {
	for _, d := range resp.Dirs {
		for _, t := range d.Topics {
			size := topicSize{name: t.Topic}
			for _, p := range t.Partitions {
				size.bytes += p.Size
				size.largestPartition = max(size.largestPartition, p.Size)
			}
			if d.Dir == dir && size.bytes > 0 {
				topics = append(topics, size)
				sum += size.bytes
			}
		}
	}
	slices.SortFunc(topics, func(a, b topicSize) int { return cmp.Or(cmp.Compare(b.bytes, a.bytes), cmp.Compare(a.name, b.name)) })
	return topics, sum
}

// shrinkAdvice returns further sentences with commands that free a topic's space, or "". Retention removes only whole
// segments, so a partition with few of them must be emptied. The smaller segments are set first: otherwise a new record
// would join the old segment, and keep it on the disk.
func shrinkAdvice(t topicSize, settings map[string]string) string {
	name, half := shellWordOr(t.name, "<the topic>"), t.largestPartition/2
	set := "gregor config set topic " + name
	segmentBytes := max(half/4, minSegmentBytes)
	switch {
	case settings == nil || admin.IsInternalTopic(t.name):
		return ""
	case tiered.IsTiered(settings):
		return fmt.Sprintf(". Or run '%s local.retention.ms=1000', which deletes local copies of uploaded segments",
			set)
	case !strings.Contains(settings[prop.CleanupPolicy.Name()], "delete"):
		return fmt.Sprintf(". Retention does not apply to %s. Once there is some space, "+
			"'%s segment.bytes=%d min.cleanable.dirty.ratio=0.1' compacts it sooner", name, set, segmentBytes)
	case int64(number(settings[prop.SegmentBytes.Name()])) <= half:
		return fmt.Sprintf(". Or delete up to the older half of %s for good: '%s retention.bytes=%d'", name, set, half)
	}
	return fmt.Sprintf(". Retention cannot shorten %s, because its segments are too large. If you can lose ALL its records, "+
		"run '%s segment.bytes=%d retention.bytes=%d' and then 'gregor topic empty %s --execute'",
		name, set, segmentBytes, half, name)
}
