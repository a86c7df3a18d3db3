package doctor

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin/group"
)

type groupPartition struct {
	group string
	ids.TopicPartition
}

// commit is a committed offset.
type commit struct {
	coordinator *visit
	groupPartition
	offset int64
}

// retention is the limits of a topic. A limit below 1 does not apply.
type retention struct {
	maxMs, maxBytes int64
	isTiered        bool
	onlyCompacts    bool // the log's start then passes only records that newer ones have replaced
}

var retentionKeys = []string{prop.CleanupPolicy.Name(), prop.RetentionMs.Name(), prop.RetentionBytes.Name(),
	prop.RemoteStorageEnable.Name()}

func retentionOf(settings map[string]string) (r retention) {
	policy := settings[prop.CleanupPolicy.Name()]
	if !strings.Contains(policy, "delete") {
		return retention{onlyCompacts: policy != ""}
	}
	if strings.Contains(policy, "compact") { // a range of offsets then says nothing about records or bytes
		return r
	}
	r.maxMs, _ = strconv.ParseInt(settings[prop.RetentionMs.Name()], 10, 64)
	r.maxBytes, _ = strconv.ParseInt(settings[prop.RetentionBytes.Name()], 10, 64)
	r.isTiered = settings[prop.RemoteStorageEnable.Name()] == "true"
	return r
}

// logState is what a leader says about its log.
type logState struct {
	retention
	start, end int64
	firstYoung int64 // the records before this offset have used most of maxMs; 0 = not measured
	bytes      int64 // 0 = not measured
}

type logStates = map[ids.TopicPartition]*logState

// markerOffsets is the lag that a consumer keeps at the end of a transaction, because it does not commit the marker.
const markerOffsets = 1

// isWorthMeasuring spares the object store a search for each healthy group.
func (l *logState) isWorthMeasuring(lowestCommit int64) bool {
	lag := l.end - lowestCommit
	return lag > markerOffsets && (!l.isTiered || 2*lag > l.end-l.start)
}

// riskKind is a way in which a group misses records. The worst is first.
type riskKind int

const (
	deletedUnread riskKind = iota
	beyondEnd
	nearMaxAge
	nearMaxBytes
	noRisk
)

// judge returns the risk of a committed offset, and the number of offsets that it concerns.
func (l *logState) judge(offset int64) (_ riskKind, offsets int64) {
	next := max(offset, l.start)
	lag := l.end - next
	switch {
	case offset > l.end:
		return beyondEnd, offset - l.end
	case l.start-offset > markerOffsets && !l.onlyCompacts:
		return deletedUnread, l.start - offset
	case l.firstYoung-next > markerOffsets:
		return nearMaxAge, l.firstYoung - next
	case lag > markerOffsets && l.maxBytes > 0 && l.bytesOf(lag) > retentionUsed*float64(l.maxBytes):
		return nearMaxBytes, lag
	}
	return noRisk, 0
}

// bytesOf estimates the size of some records from the mean size of all.
func (l *logState) bytesOf(records int64) float64 {
	return float64(l.bytes) * float64(records) / float64(l.end-l.start)
}

// offsetRisk is a commit with its verdict.
type offsetRisk struct {
	commit
	kind    riskKind
	offsets int64
	log     *logState
}

func risksOf(commits []commit, logs logStates) (risks []offsetRisk) {
	for _, c := range commits {
		l := logs[c.TopicPartition]
		if l == nil {
			continue
		}
		if kind, offsets := l.judge(c.offset); kind != noRisk {
			risks = append(risks, offsetRisk{c, kind, offsets, l})
		}
	}
	return risks
}

// groupRisk is the worst risk of a group.
type groupRisk struct {
	offsetRisk
	urgency    urgency
	partitions int // with any risk
}

// urgency sorts the groups, so that abandoned ones cannot hide one that runs.
type urgency int

const (
	losesNow urgency = iota
	isInUse
	mayBeAbandoned
)

// urgencyOf returns losesNow only for a consumer that works and is too slow. Any other may have stopped on purpose, may
// store its offsets elsewhere, or may have read the deleted records since its last commit.
func urgencyOf(risk offsetRisk, members int, p laggingPartition) urgency {
	isWorking := members > 0 && p.SpanMs > 0 && p.StillMs < group.UnusualWait(p).Milliseconds()
	if risk.kind == deletedUnread && isWorking && risk.offsets > 2*int64(p.Step) {
		return losesNow
	}
	return isInUse
}

func compareRisks(a, b groupRisk) int {
	return cmp.Or(cmp.Compare(a.urgency, b.urgency), cmp.Compare(a.kind, b.kind), cmp.Compare(b.offsets, a.offsets),
		cmp.Compare(a.group, b.group), cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
}

// worstRisks returns one risk for each group, the most urgent first.
func worstRisks(risks []offsetRisk, lagging []laggingGroup) []groupRisk {
	members := map[string]int{}
	paces := map[groupPartition]laggingPartition{}
	for _, g := range lagging {
		members[g.Group] = g.Members
		for _, p := range g.Partitions {
			paces[groupPartition{g.Group, partitionOf(p)}] = p
		}
	}
	byGroup := map[string]groupRisk{}
	for _, risk := range risks {
		worst := groupRisk{offsetRisk: risk, urgency: mayBeAbandoned}
		if p, isLagging := paces[risk.groupPartition]; isLagging {
			worst.urgency = urgencyOf(risk, members[risk.group], p)
		}
		former, exists := byGroup[risk.group]
		if exists && compareRisks(former, worst) < 0 {
			worst = former
		}
		worst.partitions = former.partitions + 1
		byGroup[risk.group] = worst
	}
	return slices.SortedFunc(maps.Values(byGroup), compareRisks)
}

func (r *Report) reportRisks(risks []offsetRisk, lagging []laggingGroup) {
	all := worstRisks(risks, lagging)
	for _, risk := range all[:min(len(all), maxLaggingGroups)] {
		problem, fix := risk.explain()
		if risk.partitions > 1 {
			problem += fmt.Sprintf("; %d of its partitions are at risk", risk.partitions)
		}
		if risk.urgency == losesNow {
			r.add(GroupLosesRecords, "group "+risk.group, problem, fix)
		} else {
			r.warn("group "+risk.group, problem, fix+". If the group is abandoned, remove it with 'gregor group delete'")
		}
	}
	if more := len(all) - maxLaggingGroups; more > 0 {
		r.note("groups", fmt.Sprintf("%d more may miss records", more), "'gregor group list' shows the lag of all")
	}
}

func (risk offsetRisk) explain() (problem, fix string) {
	topic := shellWordOr(risk.Topic, "<the topic>")
	key, limit := prop.RetentionMs.Name(), risk.log.maxMs
	switch risk.kind {
	case deletedUnread:
		return fmt.Sprintf("up to %d records of %v were deleted before it committed them: its offset is %d, and the log starts at %d",
				risk.offsets, risk.TopicPartition, risk.offset, risk.log.start),
			"Start or speed up its consumers, or raise the topic's retention. If it had not read them, write them again from their source"
	case beyondEnd:
		return fmt.Sprintf("its offset %d is beyond the end %d of %v, so it will skip new records, or jump as auto.offset.reset says",
				risk.offset, risk.log.end, risk.TopicPartition),
			fmt.Sprintf("Stop its consumers, and choose an offset with 'gregor group reset %s %s --partition %d --to OFFSET'",
				shellWordOr(risk.group, "<the group>"), topic, risk.Partition)
	case nearMaxBytes:
		key, limit = prop.RetentionBytes.Name(), risk.log.maxBytes
	}
	return fmt.Sprintf("%d unread records of %v have used over %.0f%% of %s=%d, and will be deleted",
			risk.offsets, risk.TopicPartition, 100*retentionUsed, key, limit),
		fmt.Sprintf("Start or speed up its consumers, or raise the limit with 'gregor config set topic %s %s=…'", topic, key)
}
