package api

import (
	"sort"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/broker/tier"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/logdir"
)

// DescribeLogDirs (v1–v5)
//
// Behaviour: describes every log directory with its size and free space, and the requested partitions
// in it (null requests all). A replica that moves to another directory is listed in both directories;
// the new copy is marked as future. A failed directory has the error KAFKA_STORAGE_ERROR. The lag of a
// replica is the distance from its log end to the high watermark. The lag of a future copy is the
// distance from its log end to the log end of the current copy. A request with extensions.StraysTag also gets the stray folders and missing records,
// one with extensions.VolumeTag the file systems, and one with extensions.StoreStatsTag the remote logs.
//
// Versions: 2 flexible, 3 error code, 4 space (KIP-827), 5 cordoned (KIP-1066).

type describeLogDirs struct {
	replicas *replica.Manager
	tier     *tier.Manager
}

func newDescribeLogDirs(p Parts) Handle {
	return Typed(describeLogDirs{p.Replicas, p.Tier}.handle)
}

func (h describeLogDirs) handle(c *conn.Call, req *kmsg.DescribeLogDirsRequest) {
	resp := req.ResponseKind().(*kmsg.DescribeLogDirsResponse)
	h.addDirs(req, resp)
	c.Reply(resp)
}

func (h describeLogDirs) addDirs(req *kmsg.DescribeLogDirsRequest, resp *kmsg.DescribeLogDirsResponse) {
	var remote tier.Stats
	if extensions.StoreStatsTag.In(&req.UnknownTags) && h.tier != nil {
		remote = h.tier.Stats()
	}
	withStrays := extensions.StraysTag.In(&req.UnknownTags)
	var missing map[string][]logdir.Loss
	if withStrays {
		missing = h.replicas.MissingRecords()
	}
	for _, d := range h.replicas.LogDirs(wanted(req)) {
		out := kmsg.NewDescribeLogDirsResponseDir()
		out.Dir, out.TotalBytes, out.UsableBytes, out.IsCordoned = d.Path, d.Total, d.Free, d.Cordoned
		if d.Offline {
			out.ErrorCode = kerr.KafkaStorageError.Code
		} else if withStrays {
			extensions.StraysTag.Set(&out.UnknownTags, d.Strays)
			extensions.JournalTag.Set(&out.UnknownTags, d.Journal)
		}
		if extensions.VolumeTag.In(&req.UnknownTags) {
			extensions.VolumeTag.Set(&out.UnknownTags, extensions.VolumeInfo{ID: d.Volume, Freeing: d.Freeing})
		}
		if list := missing[d.Path]; len(list) > 0 {
			extensions.LossesTag.Set(&out.UnknownTags, list)
		}
		if remote.Store != "" {
			extensions.StoreStatsTag.Set(&out.UnknownTags, remote.StoreStats)
		}
		out.Topics = logDirTopics(d.Partitions, remote.Partitions)
		resp.Dirs = append(resp.Dirs, out)
	}
}

// wanted returns the requested partitions, nil if all are requested.
func wanted(req *kmsg.DescribeLogDirsRequest) map[ids.TopicPartition]bool {
	if req.Topics == nil {
		return nil
	}
	set := map[ids.TopicPartition]bool{}
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			set[ids.TopicPartition{Topic: t.Topic, Partition: p}] = true
		}
	}
	return set
}

func logDirTopics(parts []replica.LogDirPartition, remote map[ids.TopicPartition]tier.PartitionStats) (out []kmsg.DescribeLogDirsResponseDirTopic) {
	sort.Slice(parts, func(i, j int) bool {
		if a, b := parts[i].TP, parts[j].TP; a.Topic != b.Topic {
			return a.Topic < b.Topic
		}
		return parts[i].TP.Partition < parts[j].TP.Partition
	})
	for _, p := range parts {
		if n := len(out); n == 0 || out[n-1].Topic != p.TP.Topic {
			t := kmsg.NewDescribeLogDirsResponseDirTopic()
			t.Topic = p.TP.Topic
			out = append(out, t)
		}
		r := kmsg.NewDescribeLogDirsResponseDirTopicPartition()
		r.Partition, r.Size, r.OffsetLag, r.IsFuture = p.TP.Partition, p.Size, p.Lag, p.Future
		if stats, ok := remote[p.TP]; ok && !p.Future {
			extensions.RemoteLogTag.Set(&r.UnknownTags, stats.RemoteLog)
		}
		last := &out[len(out)-1]
		last.Partitions = append(last.Partitions, r)
	}
	return out
}
