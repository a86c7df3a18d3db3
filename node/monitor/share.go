package monitor

import (
	"cmp"
	"maps"
	"slices"
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/groupcoord"
	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/jobformat"
	"github.com/gregorbroker/gregor/sharegroup/window"
)

// ShareGroups returns the metrics of the share partitions that this broker serves. It calls name() to
// get the name of a topic.
func ShareGroups(each func(func(extensions.ShareStats)), name func(ids.TopicID) (string, bool)) Source {
	return func(p *Page) {
		failing := map[string]int64{}
		each(func(s extensions.ShareStats) {
			topic, ok := name(s.TopicID)
			if !ok {
				return
			}
			failing[s.Group] += s.FailingJobs
			labels := shareLabels(s.Group, topic, s.Partition)
			p.put("gregor_sharegroup_redeliveries_total", "Records that were delivered again to a share group since the broker leads the partition. Members have crashed, were too slow, or released them.",
				prometheus.CounterValue, float64(s.Redeliveries), labels)
			p.put("gregor_sharegroup_dead_letters_total", "Records that were written to the dead-letter topic of a share group since the broker leads the partition.",
				prometheus.CounterValue, float64(s.DeadLetters), labels)
			p.put("gregor_sharegroup_dead_letters_lost_total", "Records that could not be written to the dead-letter topic of a share group, and were given up. The log names them.",
				prometheus.CounterValue, float64(s.LostDeadLetters), labels)
			p.Own("gregor_sharegroup_dead_letters_waiting", "Records that wait to be written to the dead-letter topic of a share group. gregor doctor names the cause.", float64(s.WaitingDeadLetters), labels...)
			p.put("gregor_sharegroup_deleted_total", "Offsets that retention or DeleteRecords removed before a share group had finished them, counted at its next fetch. The log names them.",
				prometheus.CounterValue, float64(s.Deleted), labels)
			for why := jobformat.Rejected; why < jobformat.NumCauses; why++ {
				p.put("gregor_sharegroup_given_up_total", "Records that a share group has given up since the broker leads the partition, with or without a dead letter. The cause is rejected, failed, too-old, skipped or bad-time.",
					prometheus.CounterValue, float64(s.GivenUp[why.String()]), slices.Concat(labels, []Label{{"cause", why.String()}}))
			}
			if s.OnlyCounters {
				return
			}
			p.Own("gregor_sharegroup_acquired", "Records that members of a share group have locked. If it stays at share.partition.max.record.locks, the members are too slow or hang.", float64(s.Acquired), labels...)
			p.Own("gregor_sharegroup_claimed", "Records that members of a share group have accepted in transactions that are still open.", float64(s.Claimed), labels...)
			p.Own("gregor_sharegroup_delayed", "Records of a share group that wait for the delay before a retry.", float64(s.Delayed), labels...)
			p.Own("gregor_sharegroup_blocked", "Records of a share group that wait for an earlier record with the same key.", float64(s.Blocked), labels...)
			p.Own("gregor_sharegroup_oldest_lock_seconds", "Time since the oldest lock of a share group was given or renewed.", float64(s.OldestLockMs)/1000, labels...)
		})
		for group, jobs := range failing {
			p.Own("gregor_sharegroup_failing_jobs", "Jobs of a share group that keep failing on this broker. It is 0 unless over two thirds of the latest jobs have failed, and their retries fail too.",
				float64(jobs), Label{"sharegroup", group})
		}
	}
}

// PausedShareGroups returns the metric that says which share groups are paused.
func PausedShareGroups(current func() *image.Image) Source {
	const help = "1 for a share group that is paused, and 0 for each other queue. All brokers report it."
	return func(p *Page) {
		current().Configs.EachOf(image.GroupResource, func(group string, own map[string]string) {
			if configs.IsPaused(own) {
				p.Own("gregor_sharegroup_paused", help, 1, Label{"sharegroup", group})
			} else if configs.IsQueue(own) {
				p.Own("gregor_sharegroup_paused", help, 0, Label{"sharegroup", group})
			}
		})
	}
}

// HeldRecords returns the metric of the records that holds keep for queues.
func HeldRecords(list func() []extensions.HeldRecords) Source {
	const help = "Size of the records that exceed retention.ms, and are kept. " +
		"The reason is jobs, dead-letters, or unknown while a coordinator has not answered."
	return func(p *Page) {
		for _, r := range list() {
			p.Own("gregor_sharegroup_held_bytes", help, float64(r.Bytes),
				Label{"sharegroup", r.Group}, Label{"topic", r.Topic}, Label{"reason", string(r.Reason)})
		}
	}
}

// ShareAcknowledgements returns Kafka's counters of the records that share groups have acknowledged.
func ShareAcknowledgements(records func(kind int8) int64) Source {
	names := map[int8]string{window.Accept: "Accept", window.Release: "Release", window.Reject: "Reject", window.Renew: "Renew"}
	return func(p *Page) {
		for kind, name := range names {
			p.Counter("kafka.server", "ShareGroupMetrics", "RecordAcknowledgementsPerSec", float64(records(kind)), Label{"ack_type", name})
		}
	}
}

// ShareLag returns the lag, in records and in seconds, of all share groups whose state this broker coordinates,
// including groups without members. It shows at most maxGroups.
func ShareLag(maxGroups int, each func(func(deliverystate.Summary)), name func(ids.TopicID) (string, bool), ends func([]deliverystate.Backlog) []groupcoord.LogEnd, ages Ages) Source {
	return func(p *Page) {
		shown := once(p, "shown share groups", func() shownGroups {
			groups := map[candidate]bool{}
			each(func(s deliverystate.Summary) {
				if s.HasLag() {
					groups[candidate{name: s.Backlog.Group}] = true
				}
			})
			return selectGroups(slices.Collect(maps.Keys(groups)), maxGroups)
		})
		shown.addOmitted(p, "share")
		lags := once(p, "share groups", func() map[groupPartition]shareLag { return askForShareLags(p, shown, each, name, ends) })
		oldest := once(p, "ages of share groups", func() map[groupPartition]int64 {
			return ages.of(p, func(add func(string, extensions.Position)) {
				for at, l := range lags {
					if l.records > 0 {
						add(at.group, extensions.Position{TopicPartition: at.TopicPartition, Offset: l.first})
					}
				}
			})
		})
		for at, l := range lags {
			labels := shareLabels(at.group, at.Topic, at.Partition)
			p.Own("gregor_sharegroup_lag", "Records that a share group has not finished, also if it has no members. Deleted records and transaction markers do not count.",
				float64(l.records), labels...)
			if l.outlook != nil {
				p.Own("gregor_sharegroup_scheduled", "Records of a share group that are not due yet, also if it has no members. The lag does not count them.",
					float64(l.outlook.Scheduled), labels...)
			}
			if ms := oldest[at]; ms > 0 {
				p.Own("gregor_sharegroup_oldest_unacknowledged_seconds", "Age of the oldest record that a share group has not finished, by the first timestamp in its batch, also if the group has no members.",
					float64(ms)/1000, labels...)
			}
		}
	}
}

// shareLag is the backlog of a share group in a partition.
type shareLag struct {
	records int64
	first   ids.Offset // the first offset that is not finished
	outlook *extensions.Outlook
}

// askForShareLags returns the lags that are known.
func askForShareLags(p *Page, shown shownGroups, each func(func(deliverystate.Summary)), name func(ids.TopicID) (string, bool), ends func([]deliverystate.Backlog) []groupcoord.LogEnd) map[groupPartition]shareLag {
	var states []deliverystate.State
	var backlogs []deliverystate.Backlog
	each(func(s deliverystate.Summary) {
		if s.HasLag() && shown.has(s.Backlog.Group) { // without a lag, the group has not read from the partition yet
			states, backlogs = append(states, s.State), append(backlogs, s.Backlog)
		}
	})
	if p.ended() {
		return nil
	}
	out := make(map[groupPartition]shareLag, len(states))
	for i, end := range ends(backlogs) {
		b := &backlogs[i]
		if topic, ok := name(b.TopicID); ok && end.Err == nil {
			at := groupPartition{b.Group, ids.TopicPartition{Topic: topic, Partition: b.Partition}}
			first := cmp.Or(end.TruncatedStart, &b.Ranges[0].From)
			out[at] = shareLag{max(0, end.Lag(&states[i])), *first, end.Outlook}
		}
	}
	return out
}

func shareLabels(group, topic string, partition int32) []Label {
	return []Label{{"sharegroup", group}, {"topic", topic}, {"partition", strconv.Itoa(int(partition))}}
}
