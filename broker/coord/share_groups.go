package coord

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/broker/backlog"
	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/broker/replica/authority"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/gregorbroker/gregor/internal/fair"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/jobformat"
	"github.com/gregorbroker/gregor/sharegroup"
	"github.com/gregorbroker/gregor/sharegroup/window"
)

// shareGroups connects the share groups of this broker with its replicas and settings.
type shareGroups struct {
	Broker
	letters *DeadLetters // nil: there are no dead-letter topics
}

// NewShareGroups returns the service from which members of share groups read this broker's partitions.
// The parameters `others` and `letters` may be nil. The function `clock` returns a time in ms that never decreases.
func NewShareGroups(b Broker, states deliverystate.Persister, others *Claims, letters *DeadLetters, clock func() int64) *sharegroup.Service {
	g := shareGroups{b, letters}
	o := sharegroup.Options{
		States: states, Settings: g.settings, StartOffset: g.startOffset, LogEpochs: g.logEpochs, Changed: g.changed, Clock: clock, Now: b.Now,
		ExpiryTime: runtime.SystemClock{Wall: b.Now, Expiry: b.ExpiryTime}.ExpiryTime,
		Led:        g.led, Preferred: g.preferred, MaxSessions: int(b.Config().Int(prop.GroupShareMaxShareSessions)),
		SessionReserve: b.sessionReserve(),
	}
	if letters != nil {
		o.WriteDeadLetters, o.Deleted, o.Discarded = letters.Write, g.warnOfDeleted, g.warnOfDiscarded
	}
	if others != nil {
		o.Coordinators, o.Peers = others.Send, sharePeers{others}
	}
	return sharegroup.New(o)
}

var (
	recordLockDuration = setting{prop.ShareRecordLockDurationMs, prop.GroupShareRecordLockDurationMs,
		prop.GroupShareMinRecordLockDurationMs, prop.GroupShareMaxRecordLockDurationMs}
	deliveryCountLimit = setting{prop.ShareDeliveryCountLimit, prop.GroupShareDeliveryCountLimit,
		prop.GroupShareMinDeliveryCountLimit, prop.GroupShareMaxDeliveryCountLimit}
	maxRecordLocks = setting{prop.SharePartitionMaxRecordLocks, prop.GroupSharePartitionMaxRecordLocks,
		prop.GroupShareMinPartitionMaxRecordLocks, prop.GroupShareMaxPartitionMaxRecordLocks}
)

func (g shareGroups) own(group string) map[string]string {
	return g.Image().Configs.Of(image.Resource{Type: image.GroupResource, Name: group})
}

func (g shareGroups) settings(group string) sharegroup.Settings {
	own, broker := g.own(group), g.Config()
	s := sharegroup.Settings{
		Settings: window.Settings{
			LockMs: int64(recordLockDuration.of(own, broker)), MaxDeliveries: int16(deliveryCountLimit.of(own, broker)),
			MaxRecords: maxRecordLocks.of(own, broker), Renew: own[prop.ShareRenewAcknowledgeEnable.Name()] != "false",
			DeadLetters: g.letters != nil && own[prop.ErrorsDeadletterqueueTopicName.Name()] != "",
		},
		ReadCommitted: own[prop.ShareIsolationLevel.Name()] == "read_committed",
	}
	s.Transactions = allowsClaims(own)
	s.MayHaveClaims = own[prop.GregorShareTransactionsEnable.Name()] != "" || g.Image().Configs.Of(image.FormerClaimers)[group] != ""
	s.Order = shareOrders[strings.TrimSpace(own[prop.GregorShareOrder.Name()])]
	s.Dispatch, s.Paused = configs.IsQueue(own), configs.IsPaused(own)
	if s.Order != window.Unordered {
		s.PerKey, s.Block = groupInt(own, prop.GregorShareOrderMaxRecords), groupBool(own, prop.GregorShareOrderBlockEnable)
	}
	s.MaxAgeMs, s.Schedule = groupInt(own, prop.GregorShareMaxAgeMs), scheduleOf(own)
	if s.Schedule.ByHeader {
		g.Image().Cluster.EachBroker(func(b *image.Broker) bool {
			s.KafkaBrokers = !extensions.Supports(b.Registration(), extensions.Gregor)
			return !s.KafkaBrokers
		})
	}
	if s.JobMs = int64(groupInt(own, prop.GregorShareJobTimeoutMs)); s.JobMs > 0 {
		// The job of a dead member returns at the end of its session, but not before an ordinary lock has passed.
		s.LockMs = min(s.LockMs, s.JobMs, int64(shareSettings.sessionTimeout.of(own, broker)))
	}
	if s.BackoffMs = groupInt(own, prop.GregorShareRetryBackoffMs); s.BackoffMs > 0 {
		s.MaxBackoffMs = groupInt(own, prop.GregorShareRetryBackoffMaxMs)
	}
	return s
}

func (g shareGroups) coordinatorSettings(group string) modern.Settings {
	out, ofLeaders := settings{g.Config, g.Image, shareSettings}.of(group), g.settings(group)
	out.HasQueueOptions, out.HasLongJobs = ofLeaders.HasOptions(), ofLeaders.JobMs > 0
	return out
}

func scheduleOf(own map[string]string) window.Schedule {
	return window.Schedule{DelayMs: groupInt(own, prop.GregorShareDeliveryDelayMs), ByHeader: groupBool(own, prop.GregorShareDeliverAtEnable)}
}

var shareOrders = map[string]window.Order{"partition": window.ByPartition, "key": window.ByKey}

// groupInt returns the value of a group key that has no broker key. The controller has validated it.
func groupInt(own map[string]string, key prop.Int) int32 {
	text, set := own[key.Name()]
	if !set {
		d, _ := configs.Lookup(configs.Group, key.Name())
		text = *d.Default
	}
	n, _ := strconv.ParseInt(strings.TrimSpace(text), 10, 32)
	return int32(n)
}

// groupBool returns the value of a group key whose default is false.
func groupBool(own map[string]string, key prop.Bool) bool {
	return strings.EqualFold(strings.TrimSpace(own[key.Name()]), "true")
}

func (g shareGroups) warnOfDeleted(k deliverystate.Key, within window.Range, count int64) {
	if t := g.Image().Topics.ByID(k.TopicID); t != nil {
		g.letters.Logger.Warn("records were deleted before a share group had finished them; raise the topic's retention, or add members",
			zap.String("group", k.Group), zap.String("topic", t.Name), zap.Int32("partition", k.Partition),
			zap.Int64("first_offset", int64(within.First)), zap.Int64("last_offset", int64(within.Last)), zap.Int64("offsets", count))
	}
}

func (g shareGroups) warnOfDiscarded(k deliverystate.Key, first ids.Offset, why jobformat.Cause) {
	if t := g.Image().Topics.ByID(k.TopicID); t != nil {
		g.letters.Logger.Warn("a share group discards records without a dead letter; "+
			"get them back with 'gregor share redrive', and keep such jobs with 'gregor share create --add-defaults'",
			zap.String("group", k.Group), zap.String("topic", t.Name), zap.Int32("partition", k.Partition),
			zap.Int64("first_offset", int64(first)), zap.String("cause", why.Message()))
	}
}

// changed wakes a member that waits for records of the partition.
func (g shareGroups) changed(k deliverystate.Key) {
	if p, err := g.Replicas.GetByID(k.TopicID, k.Partition); err == nil {
		p.Waiters.WakeMember(k.Group)
	}
}

func (g shareGroups) led(k deliverystate.Key) (_ ids.LeaderEpoch, end ids.Offset, leads bool) {
	p, err := g.Replicas.GetByID(k.TopicID, k.Partition)
	if err != nil {
		return ids.NoEpoch, ids.NoOffset, false
	}
	epoch := p.Leader().Epoch
	return epoch, p.HighWatermark(), p.May(authority.Lead, epoch) == nil
}

// preferred assumes that the controllers have this broker's auto.leader.rebalance.enable. A wrong guess delays jobs briefly.
func (g shareGroups) preferred(k deliverystate.Key) (_ ids.NodeID, inSync bool) {
	t := g.Image().Topics.ByID(k.TopicID)
	if t == nil || k.Partition < 0 || int(k.Partition) >= len(t.Partitions) {
		return ids.NoNode, false
	}
	p := t.Partitions[k.Partition]
	if p.Preferred() == g.Node || !g.Config().Bool(prop.AutoLeaderRebalanceEnable) {
		return ids.NoNode, false
	}
	b := g.Image().Cluster.Broker(p.Preferred())
	mayLead := b != nil && b.Active() // a broker that stops may still be in the ISR
	return p.Preferred(), mayLead && slices.Contains(p.ISR, p.Preferred())
}

func (g shareGroups) logEpochs(k deliverystate.Key, leader ids.LeaderEpoch) (deliverystate.Epochs, error) {
	p, err := g.Replicas.GetByID(k.TopicID, k.Partition)
	if err != nil {
		return nil, err
	}
	return backlog.LogEpochs(p, leader)
}

// startOffset returns the offset at which a group begins, according to share.auto.offset.reset.
func (g shareGroups) startOffset(k deliverystate.Key, leader ids.LeaderEpoch) (ids.Offset, error) {
	p, err := g.Replicas.GetByID(k.TopicID, k.Partition)
	if err != nil {
		return 0, err
	}
	ts := replica.Latest
	if reset := g.own(k.Group)[prop.ShareAutoOffsetReset.Name()]; reset == "earliest" {
		ts = replica.Earliest
	} else if age, ok := strings.CutPrefix(reset, "by_duration:"); ok {
		ts = g.Now().Add(-isoDuration(age)).UnixMilli() // records have the system time
		if ts <= 0 {
			ts = replica.Earliest
		}
	}
	return offsetOrEnd(ts, func(ts int64) (ids.Offset, bool, error) {
		at, found, err := p.ListOffset(ts, replica.Uncommitted, leader)
		return at.Offset, found, err
	})
}

// offsetOrEnd returns the offset for a timestamp, or the end of the partition if all records are older.
func offsetOrEnd(ts int64, listOffset func(ts int64) (ids.Offset, bool, error)) (ids.Offset, error) {
	// The end is read first, so that the group does not skip a record that arrives during the search.
	end, _, err := listOffset(replica.Latest)
	if ts == replica.Latest {
		return end, err
	}
	at, found, searchErr := listOffset(ts)
	if searchErr == nil && !found {
		return end, err
	}
	return at, searchErr
}

// isoDuration returns the value of an ISO 8601 duration with days, hours, minutes and seconds. Package
// configs has already validated the text.
func isoDuration(text string) time.Duration {
	days, clock, _ := strings.Cut(strings.TrimPrefix(strings.ToLower(text), "p"), "t")
	n, _ := strconv.Atoi(strings.TrimSuffix(days, "d"))
	d, _ := time.ParseDuration(strings.ReplaceAll(clock, ",", "."))
	return d + time.Duration(n)*24*time.Hour
}

// sessionReserve adds a quarter to the default of group.share.max.share.sessions. A value that is set is exact, as in Kafka.
func (b Broker) sessionReserve() fair.Reserve {
	if b.Config().IsSet(prop.GroupShareMaxShareSessions) {
		return fair.Reserve{}
	}
	return fair.Reserve{Size: int64(b.Config().Int(prop.GroupShareMaxShareSessions)) / 4}
}
