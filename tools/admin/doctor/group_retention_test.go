package doctor

import (
	"fmt"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/gregortest"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

func TestRisksOfAnOffset(t *testing.T) {
	bySize := logState{retention: retention{maxBytes: 1000}, start: 100, end: 200, bytes: 1000}
	for name, test := range map[string]struct {
		log    logState
		offset int64
		want   riskKind
	}{
		"at the end":            {bySize, 200, noRisk},
		"beyond the end":        {bySize, 201, beyondEnd},
		"some lag":              {bySize, 125, noRisk},
		"most of the bytes":     {bySize, 115, nearMaxBytes},
		"deleted":               {bySize, 98, deletedUnread},
		"deleted marker":        {logState{start: 200, end: 200}, 199, noRisk},
		"old marker":            {logState{end: 200, firstYoung: 200}, 199, noRisk},
		"old records":           {logState{end: 200, firstYoung: 150}, 148, nearMaxAge},
		"compacted and deleted": {logState{retention: retentionOf(map[string]string{"cleanup.policy": "compact,delete", "retention.bytes": "9"}), end: 200, bytes: 9}, 0, noRisk},
		"compacted":             {logState{retention: retention{onlyCompacts: true}, start: 100, end: 200}, 0, noRisk},
	} {
		if got, _ := test.log.judge(test.offset); got != test.want {
			t.Errorf("%s: risk %d, want %d", name, got, test.want)
		}
	}
}

func TestOnlyAWorkingConsumerThatLosesRecordsIsAFinding(t *testing.T) {
	tp := ids.TopicPartition{Topic: "t"}
	var commits []commit
	for i := range 2 * maxLaggingGroups {
		commits = append(commits, commit{nil, groupPartition{fmt.Sprint("abandoned", i), tp}, 0})
	}
	var lagging []laggingGroup
	add := func(name string, members int, stillMs int64, pace extensions.Pace) {
		commits = append(commits, commit{nil, groupPartition{name, tp}, 50})
		lagging = append(lagging, laggingGroup{Group: name, Members: members,
			Partitions: []laggingPartition{{Topic: "t", StillMs: stillMs, Pace: pace}}})
	}
	steady := extensions.Pace{SpanMs: 60_000, PauseMs: 5000, Step: 5}
	add("slow", 1, 0, steady)
	add("stopped", 0, 0, steady)
	add("paused", 1, 60_000, steady)
	add("new", 1, 0, extensions.Pace{})
	add("batch", 1, 0, extensions.Pace{SpanMs: 60_000, PauseMs: 5000, Step: 50})
	r := &Report{}
	r.reportRisks(risksOf(commits, logStates{tp: {start: 100, end: 200}}), lagging)
	if len(r.Findings) != 1 || r.Findings[0].Where != "group slow" || r.notes[0].where != "group batch" || len(r.notes) != maxLaggingGroups {
		t.Error(r.Findings, r.notes)
	}
}

func (p *examined) hasNotes(patterns ...string) {
	p.Helper()
	p.eventually(func() error {
		r := p.examine()
		for _, pattern := range patterns {
			if !slices.ContainsFunc(r.Notes, regexp.MustCompile(pattern).MatchString) || len(r.Findings)+len(r.Failed) > 0 {
				return fmt.Errorf("want only the note %s, got %q, %v and %v", pattern, r.Notes, r.Findings, r.Failed)
			}
		}
		return nil
	})
}

func groupsMissRecords(p *examined) {
	p.start(gregortest.ClusterOptions{Topics: []gregortest.Topic{{Name: "t"},
		{Name: "aged", Configs: map[string]string{"retention.ms": "36000000"}},
		{Name: "sized", Configs: map[string]string{"retention.bytes": "800"}}}})
	adm := kadm.NewClient(p.cl)
	at := func(topic string, offset int64) (o kadm.Offsets) {
		o.AddOffset(topic, 0, offset, -1)
		return o
	}
	for _, topic := range []string{"t", "aged", "sized"} {
		for range 11 {
			p.must(p.cl.ProduceSync(p.ctx, &kgo.Record{Topic: topic, Timestamp: time.Now().Add(-9 * time.Hour)}).FirstErr())
		}
		p.must(adm.CommitAllOffsets(p.ctx, topic, at(topic, 1)))
	}
	p.must(adm.CommitAllOffsets(p.ctx, "ahead", at("t", 99)))
	slow := p.client(kgo.ConsumerGroup("slow"), kgo.ConsumeTopics("t"), kgo.DisableAutoCommit())
	p.must(slow.CommitRecords(p.ctx, slow.PollRecords(p.ctx, 1).Records()...))
	_, err := adm.DeleteRecords(p.ctx, at("t", 8))
	p.must(err)
	p.client(kgo.ClientID("late"), kgo.ConsumeResetOffset(kgo.NoResetOffset()),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{"t": {0: kgo.NewOffset().At(3)}})).PollFetches(p.ctx)
	p.hasNotes(`group t: up to 7 records of t-0 were deleted`, `group ahead: its offset 99 is beyond the end 11`,
		`group aged: 10 unread .* retention.ms=36000000`, `group sized: 10 unread .* retention.bytes=800`,
		`offset-deleted.*client id late.*offsets 3 to 7 are deleted`)
	p.must(p.c.AdvanceClock(time.Millisecond))
	p.must(slow.CommitRecords(p.ctx, slow.PollRecords(p.ctx, 1).Records()...))
	p.has(`^\[group slow: up to 6 records`, GroupLosesRecords)
}
