package holds

import (
	"slices"
	"testing"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/epochs"
	"github.com/gregorbroker/gregor/storage/hold"
)

var (
	jobs, other = ids.TopicID{1}, ids.TopicID{2}
	defaults    = Settings{LimitMs: hold.NoLimit}
)

func groupKey(group, key string) *records.ConfigRecord {
	return &records.ConfigRecord{ResourceType: image.GroupResource, ResourceName: group, Name: key, Value: new("true")}
}

func queue(name string) *records.ConfigRecord { return groupKey(name, "gregor.share.queue") }

func held(queue string, limitMs int64) *records.ConfigRecord {
	return image.Hold{Queue: queue, TopicID: jobs, Topic: "jobs", LimitMs: limitMs}.Record()
}

// stored applies each record by itself.
func stored(t *testing.T, list ...*records.ConfigRecord) *Stored {
	s, img := &Stored{}, image.Empty()
	for _, r := range list {
		d := image.NewDelta(img)
		if err := d.Replay(r); err != nil {
			t.Fatal(err)
		}
		img = d.Apply(image.Provenance{})
		s = s.Apply(d.Base().Configs, img.Configs, d.Configs().Changed)
	}
	return s
}

func removed(r *records.ConfigRecord) *records.ConfigRecord {
	r.Value = nil
	return r
}

func start(group string, topic ids.TopicID, partition int32, offset ids.Offset) extensions.QueueStart {
	return extensions.QueueStart{Group: group, TopicID: topic, Partition: partition, Offset: offset}
}

func answered(list ...extensions.QueueStart) *Starts {
	return NewStarts([]Answer{{AskedAt: 77, Starts: list}})
}

func firstHeld(set hold.Set) ids.Offset {
	first := noJobs
	for _, h := range set.Holds {
		first = min(first, h.From)
	}
	return first
}

func TestSlowestQueueDecides(t *testing.T) {
	table := &Table{stored(t, queue("a"), queue("b"), held("a", -1), held("b", -1)), answered(
		start("a", jobs, 0, 9), start("b", jobs, 1, 7), start("a", jobs, 2, 4),
		start("b", jobs, 0, 5), start("a", jobs, 1, 7), start("b", jobs, 2, ids.NoOffset), start("a", jobs, 3, 4))}
	for p, want := range []struct {
		from  ids.Offset
		group string
	}{{5, "b"}, {7, "a"}, {0, "b"}, {0, "b"}, {0, "a"}} {
		set, why := table.Find(ids.TopicIDPartition{Topic: jobs, Partition: int32(p)}, "jobs", defaults, nil)
		if firstHeld(set) != want.from || why.Group != want.group || set.KnownAt != 77 {
			t.Errorf("partition %d has %v by %v, want %v", p, set, why, want)
		}
	}
}

func TestWhatMakesAHold(t *testing.T) {
	started, unlimited := answered(start("q", jobs, 0, 5), start("q", other, 0, 5)), hold.Hold{From: 5, LimitMs: -1}
	holding, unmarked := stored(t, queue("q"), held("q", -1)), stored(t, groupKey("q", "gregor.share.transactions.enable"))
	everything := Everything().Holds
	for name, c := range map[string]struct {
		table    Table
		topic    ids.TopicID
		name     string
		settings Settings
		want     []hold.Hold
	}{
		"a hold":                     {Table{holding, started}, jobs, "jobs", defaults, []hold.Hold{unlimited}},
		"a renamed topic":            {Table{holding, started}, jobs, "renamed", defaults, []hold.Hold{unlimited}},
		"a recreated topic":          {Table{holding, started}, other, "jobs", defaults, []hold.Hold{unlimited}},
		"a state without a hold":     {Table{holding, started}, other, "other", defaults, nil},
		"a hold without a state":     {Table{holding, answered()}, jobs, "jobs", defaults, []hold.Hold{{From: noJobs, LimitMs: -1}}},
		"a former queue":             {Table{stored(t, queue("q"), held("q", -1), removed(queue("q"))), started}, jobs, "jobs", defaults, nil},
		"a removed hold":             {Table{stored(t, queue("q"), held("q", -1), removed(held("q", -1))), started}, jobs, "jobs", defaults, nil},
		"a hold before its queue":    {Table{stored(t, held("q", -1), queue("q")), started}, jobs, "jobs", defaults, []hold.Hold{unlimited}},
		"an ignored queue":           {Table{holding, started}, jobs, "jobs", Settings{LimitMs: -1, IgnoredQueues: []string{"q"}}, nil},
		"the topic allows none":      {Table{holding, started}, jobs, "jobs", Settings{TakesLetters: true}, nil},
		"the topic's limit":          {Table{holding, started}, jobs, "jobs", Settings{LimitMs: 9}, []hold.Hold{{From: 5, LimitMs: 9}}},
		"the rule's limit":           {Table{stored(t, queue("q"), held("q", 8)), started}, jobs, "jobs", Settings{LimitMs: 9}, []hold.Hold{{From: 5, LimitMs: 8}}},
		"dead letters":               {Table{holding, started}, other, "other", Settings{LimitMs: -1, TakesLetters: true}, everything},
		"limited dead letters":       {Table{stored(t, held("", 8)), started}, jobs, "jobs", Settings{LimitMs: -1, TakesLetters: true}, []hold.Hold{{LimitMs: 8}}},
		"former dead letters":        {Table{stored(t, held("", 8)), started}, jobs, "jobs", defaults, nil},
		"no answer":                  {Table{holding, NewStarts(make([]Answer, 3))}, jobs, "jobs", defaults, everything},
		"no answer, but no hold":     {Table{holding, &Starts{}}, other, "other", defaults, nil},
		"no metadata":                {Table{nil, started}, other, "other", defaults, everything},
		"an unmarked queue":          {Table{unmarked, started}, other, "other", defaults, []hold.Hold{unlimited}},
		"unmarked without an answer": {Table{unmarked, &Starts{}}, other, "other", defaults, everything},
	} {
		if set, _ := c.table.Find(ids.TopicIDPartition{Topic: c.topic}, c.name, c.settings, nil); !slices.Equal(set.Holds, c.want) {
			t.Errorf("%s: got %v, want %v", name, set.Holds, c.want)
		}
	}
}

func TestJobsAtReusedOffsetsAreHeld(t *testing.T) {
	s := extensions.QueueStart{Group: "q", TopicID: jobs, Offset: 100, Epochs: []ids.OffsetAndEpoch{{Epoch: 3}}}
	table := &Table{stored(t, queue("q"), held("q", -1)), answered(s)}
	for nextEpochAt, want := range map[ids.Offset]ids.Offset{40: 40, 150: 100} {
		history := func() []epochs.Entry { return []epochs.Entry{{Epoch: 3}, {Epoch: 4, Start: nextEpochAt}} }
		if set, _ := table.Find(ids.TopicIDPartition{Topic: jobs}, "jobs", defaults, history); firstHeld(set) != want {
			t.Errorf("with a new epoch at %d, the log is held from %d, want %d", nextEpochAt, firstHeld(set), want)
		}
	}
}
