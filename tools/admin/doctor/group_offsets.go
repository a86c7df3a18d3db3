package doctor

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin"
)

const offsetsCheck = "the offsets of groups"

// groupsPerRequest limits the size of an OffsetFetch response.
const groupsPerRequest = 2000

// groupOffsets is a check that compares the committed offsets with the logs. It sends a few of Kafka's own requests to
// each broker, however many groups there are. It must follow groupProgress.
func (e *examination) groupOffsets(ctx context.Context) {
	if e.has(NoController, DiskFailed) || e.hasUnreliableBroker() {
		e.skip(offsetsCheck, "some leaders may not answer")
		return
	}
	byCoordinator := askEach(e.Report, e.answering, func(r *Report, v *visit) []commit {
		return r.commits(ctx, v, r.consumerGroups(ctx, v))
	})
	all := slices.DeleteFunc(slices.Concat(byCoordinator...), func(c commit) bool { return e.mirrored[c.Topic] })
	if len(all) == 0 {
		return
	}
	logs := e.describeLogs(ctx, all)
	e.reportRisks(e.confirm(ctx, risksOf(all, logs), logs), e.lagging)
}

// confirm judges the groups at risk by their newest commits. Kafka Streams deletes records right after it has
// committed them, so a commit that was read before its log's start may seem to be behind that start.
func (e *examination) confirm(ctx context.Context, risks []offsetRisk, logs logStates) []offsetRisk {
	var suspects groups[*visit]
	for _, risk := range risks {
		suspects.add(risk.coordinator, risk.group)
	}
	newest := map[groupPartition]int64{}
	for _, commits := range askEach(e.Report, suspects.keys, func(r *Report, v *visit) []commit {
		return r.commits(ctx, v, slices.Compact(suspects.names[v]))
	}) {
		for _, c := range commits {
			newest[c.groupPartition] = c.offset
		}
	}
	return slices.DeleteFunc(risks, func(risk offsetRisk) bool {
		offset, exists := newest[risk.groupPartition]
		kind, _ := logs[risk.TopicPartition].judge(offset)
		return !exists || kind != risk.kind
	})
}

// consumerGroups returns the groups that a broker has loaded so far, without the share groups.
func (r *Report) consumerGroups(ctx context.Context, v *visit) (names []string) {
	const batchedOffsetFetch = 8
	if v.version(kmsg.OffsetFetch.Int16()) < batchedOffsetFetch {
		r.skip(offsetsCheck, tooOld)
		return nil
	}
	resp, err := kmsg.NewPtrListGroupsRequest().RequestWith(ctx, v)
	if !r.answered(offsetsCheck, err) {
		return nil
	}
	for _, g := range resp.Groups {
		if g.GroupType != "share" {
			names = append(names, g.Group)
		}
	}
	return names
}

// commits leaves out the groups that have moved to another coordinator, and what the client may not describe.
func (r *Report) commits(ctx context.Context, v *visit, names []string) (all []commit) {
	topicNames := map[[16]byte]string{} // since version 10, a response has only the ids
	for _, t := range v.metadata.Topics {
		topicNames[t.TopicID] = *t.Topic
	}
	for part := range slices.Chunk(names, groupsPerRequest) {
		req := kmsg.NewPtrOffsetFetchRequest()
		for _, name := range part {
			req.Groups = append(req.Groups, kmsg.OffsetFetchRequestGroup{Group: name, MemberEpoch: -1})
		}
		resp, err := req.RequestWith(ctx, v)
		if !r.answered(offsetsCheck, err) {
			return nil
		}
		for _, g := range resp.Groups {
			for _, t := range g.Topics {
				topic := cmp.Or(t.Topic, topicNames[t.TopicID])
				for _, p := range t.Partitions {
					if topic != "" && p.ErrorCode == 0 && p.Offset >= 0 {
						tp := ids.TopicPartition{Topic: topic, Partition: p.Partition}
						all = append(all, commit{v, groupPartition{g.Group, tp}, p.Offset})
					}
				}
			}
		}
	}
	return all
}

// describeLogs returns the logs of the commits, as far as their leaders answer. It must follow the reading of the
// commits, so that a growing log never seems to end before a commit.
func (e *examination) describeLogs(ctx context.Context, commits []commit) logStates {
	lowest := byPartition{}
	isRead := map[string]bool{}
	for _, c := range commits {
		if other, exists := lowest[c.TopicPartition]; !exists || c.offset < other {
			lowest[c.TopicPartition] = c.offset
		}
		isRead[c.Topic] = true
	}
	led := map[int32][]ids.TopicPartition{}
	for _, t := range e.first.metadata.Topics {
		for _, p := range t.Partitions {
			tp := ids.TopicPartition{Topic: *t.Topic, Partition: p.Partition}
			if _, hasCommit := lowest[tp]; hasCommit {
				led[p.Leader] = append(led[p.Leader], tp)
			}
		}
	}
	settings := e.configs(ctx, e.answering[0], offsetsCheck, kmsg.ConfigResourceTypeTopic,
		slices.Sorted(maps.Keys(isRead)), retentionKeys...)
	all := logStates{}
	for _, logs := range askEach(e.Report, e.answering, func(r *Report, v *visit) logStates {
		logs := r.logBounds(ctx, v, led[v.broker], settings)
		r.measureRetention(ctx, v, logs, lowest, e.now)
		return logs
	}) {
		maps.Copy(all, logs)
	}
	return all
}

func (r *Report) logBounds(ctx context.Context, v *visit, led []ids.TopicPartition, settings map[string]map[string]string) logStates {
	logs := logStates{}
	starts := r.listOffsets(ctx, v, offsetsCheck, allAt(led, admin.LogStart))
	for tp, end := range r.listOffsets(ctx, v, offsetsCheck, allAt(led, admin.LogEnd)) {
		if start, isKnown := starts[tp]; isKnown && end >= 0 {
			logs[tp] = &logState{start: start, end: end, retention: retentionOf(settings[tp.Topic])}
		}
	}
	return logs
}

// measureRetention sets the size and the first young offset of the logs in which a group lags.
func (r *Report) measureRetention(ctx context.Context, v *visit, logs logStates, lowest byPartition, now time.Time) {
	oldBefore := byPartition{}
	var limitedBySize []ids.TopicPartition
	for tp, l := range logs {
		if !l.isWorthMeasuring(lowest[tp]) {
			continue
		}
		if before := now.UnixMilli() - int64(retentionUsed*float64(l.maxMs)); l.maxMs > 0 && before > 0 {
			oldBefore[tp] = before
		}
		if l.maxBytes > 0 {
			limitedBySize = append(limitedBySize, tp)
		}
	}
	young := r.listOffsets(ctx, v, offsetsCheck, oldBefore)
	sizes := r.logSizes(ctx, v, offsetsCheck, limitedBySize)
	for tp, l := range logs {
		l.bytes = sizes[tp]
		l.firstYoung = young[tp]
		if l.firstYoung < 0 {
			l.firstYoung = l.end
		}
	}
}
