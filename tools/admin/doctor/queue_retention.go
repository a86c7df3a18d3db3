package doctor

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/failures"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin/share"
	"github.com/gregorbroker/gregor/tools/human"
)

const retentionCheck = "retention of queues"

// retentionUsed is the part of a topic's retention from which unfinished jobs and unread records are reported.
const retentionUsed = 0.8

// backlog is what a share group has not finished in a topic.
type backlog struct {
	group, topic string
	topicID      ids.TopicID
	lags         map[int32]int64              // by partition
	outlooks     map[int32]extensions.Outlook // by partition; none from Apache Kafka
	failures     map[int32]failures.State     // like outlooks
	isPaused     bool
}

// ageLimit returns the setting that limits the age of the jobs, and its value. The value is "-1" if they are held at any age.
func (b backlog) ageLimit(retentionMs string) (key, ms string) {
	for _, o := range b.outlooks {
		if o.IsHeld {
			return prop.GregorRetentionHoldMs.Name(), "-1"
		}
		if o.HeldMs > 0 {
			return prop.GregorRetentionHoldMs.Name(), strconv.FormatInt(o.HeldMs, 10)
		}
	}
	return prop.RetentionMs.Name(), retentionMs
}

// backlogs asks the coordinator of share groups. Other checks report partitions without an answer.
func (r *Report) backlogs(ctx context.Context, v *visit, groups []string) (out []backlog) {
	req := share.OutlookRequest(groups...)
	for i := range req.Groups {
		failures.Tag.Ask(&req.Groups[i].UnknownTags)
	}
	resp, err := req.RequestWith(ctx, v)
	if !r.answered(retentionCheck, err) {
		return nil
	}
	for _, g := range resp.Groups {
		for _, t := range g.Topics {
			b := backlog{g.GroupID, t.Topic, t.TopicID, map[int32]int64{}, map[int32]extensions.Outlook{}, map[int32]failures.State{},
				extensions.PausedTag.In(&g.UnknownTags)}
			for _, p := range t.Partitions {
				if p.ErrorCode == 0 && p.Lag >= 0 {
					b.lags[p.Partition] = p.Lag
				}
				if o, ok := extensions.OutlookTag.Get(&p.UnknownTags); ok {
					b.outlooks[p.Partition] = o
				}
				if f, _ := failures.Tag.Get(&p.UnknownTags); !f.IsZero() {
					b.failures[p.Partition] = f
				}
			}
			out = append(out, b)
		}
	}
	return out
}

// expiringJobs reports share groups whose unfinished records are about to be deleted.
func (r *Report) expiringJobs(ctx context.Context, brokers []*visit, backlogs []backlog, stats map[string][]extensions.ShareStats, now time.Time) {
	policy, retention, bySize := prop.CleanupPolicy.Name(), prop.RetentionMs.Name(), prop.RetentionBytes.Name()
	for _, b := range backlogs {
		maps.DeleteFunc(b.lags, func(p int32, lag int64) bool { // the lag leaves out scheduled jobs
			return lag == 0 && b.outlooks[p].Scheduled == 0 && !slices.ContainsFunc(stats[b.group], func(s extensions.ShareStats) bool {
				return s.TopicID == b.topicID && s.Partition == p && s.Scheduled > 0
			})
		})
		if len(b.lags) == 0 {
			continue
		}
		own := r.configs(ctx, brokers[0], retentionCheck, kmsg.ConfigResourceTypeTopic, []string{b.topic}, policy, retention, bySize)[b.topic]
		if !strings.Contains(own[policy], "delete") {
			continue
		}
		byAge, age := b.ageLimit(own[retention])
		own[byAge] = age
		r.jobsBeyondRetention(b, byAge, age)
		ms, _ := strconv.ParseFloat(own[byAge], 64)
		bytes, _ := strconv.ParseFloat(own[bySize], 64)
		before := now.UnixMilli() - int64(ms*retentionUsed)
		reached := askEach(r, holdersOf(b.topic, brokers), func(r *Report, v *visit) (key string) {
			if ms > 0 && before > 0 && r.hasOlderJobs(ctx, v, b, stats[b.group], before) {
				key = byAge
			} else if bytes > 0 && r.backlogBytes(ctx, v, b) > bytes*retentionUsed {
				key = bySize
			}
			return key
		})
		if key := cmp.Or(reached...); key != "" {
			r.add(JobsExpire, "share group "+b.group, fmt.Sprintf("its unfinished jobs in %s have used over %.0f%% of %s=%s, and will be deleted without a dead letter", b.topic, 100*retentionUsed, key, own[key]),
				fmt.Sprintf("Add members, or raise the limit with 'gregor config set topic %s %s=…'", b.topic, key))
		}
	}
}

// jobsBeyondRetention reports scheduled jobs that retention will delete before they are due.
func (r *Report) jobsBeyondRetention(b backlog, key, ms string) {
	var n int64
	for _, o := range b.outlooks {
		n += o.Expiring
	}
	if n > 0 {
		r.add(JobsExpire, "share group "+b.group,
			fmt.Sprintf("%s scheduled beyond %s=%s of %s, and will be deleted without a dead letter", human.Count(int(n), "job is", "jobs are"), key, ms, b.topic),
			fmt.Sprintf("Raise the limit above the longest wait with 'gregor config set topic %s %s=…'", b.topic, key))
	}
}

// hasOlderJobs does not use the coordinator's start offset, which may be that of a finished record.
func (r *Report) hasOlderJobs(ctx context.Context, v *visit, b backlog, stats []extensions.ShareStats, beforeMs int64) bool {
	young, ends := r.offsetsAt(ctx, v, b.topic, b.lags, beforeMs), r.offsetsAt(ctx, v, b.topic, b.lags, -1)
	for p, end := range ends {
		first, ok := young[p]
		begunBefore := func(s extensions.ShareStats) bool {
			return !s.OnlyCounters && s.TopicID == b.topicID && s.Partition == p && int64(s.Start) < first
		}
		if o, known := b.outlooks[p]; ok && known && int64(o.First) < first {
			return true
		}
		if ok && (first < 0 || b.lags[p] > end-first || slices.ContainsFunc(stats, begunBefore)) {
			return true
		}
	}
	return false
}

// backlogBytes estimates the largest backlog in the partitions that a broker leads, from the mean size of their records.
func (r *Report) backlogBytes(ctx context.Context, v *visit, b backlog) (most float64) {
	starts, ends := r.offsetsAt(ctx, v, b.topic, b.lags, -2), r.offsetsAt(ctx, v, b.topic, b.lags, -1)
	led := []ids.TopicPartition{}
	for p := range starts {
		led = append(led, ids.TopicPartition{Topic: b.topic, Partition: p})
	}
	for tp, size := range r.logSizes(ctx, v, retentionCheck, led) {
		p := tp.Partition
		if n := ends[p] - starts[p]; n > 0 {
			kept := b.lags[p]
			if o, ok := b.outlooks[p]; ok { // finished jobs after an unfinished one use the retention too
				kept = ends[p] - int64(o.First)
			}
			most = max(most, float64(size)*float64(kept)/float64(n))
		}
	}
	return most
}

// offsetsAt returns the result of ListOffsets for those keys of `partitions` that a broker leads.
func (r *Report) offsetsAt(ctx context.Context, v *visit, topic string, partitions map[int32]int64, timestamp int64) map[int32]int64 {
	timestamps := byPartition{}
	for p := range partitions {
		timestamps[ids.TopicPartition{Topic: topic, Partition: p}] = timestamp
	}
	out := map[int32]int64{}
	for tp, offset := range r.listOffsets(ctx, v, retentionCheck, timestamps) {
		out[tp.Partition] = offset
	}
	return out
}
