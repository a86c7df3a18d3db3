package rebuild

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/epochs"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/producers"
	"github.com/gregorbroker/gregor/storage/remote/catalog"
)

// stored is a segment with the offsets in [start, end), and the leader epochs of its leader as pairs of epoch and offset.
type stored struct {
	start, end ids.Offset
	history    []int
	open       ids.Offset // the start of an open transaction, or 0
	err        error
}

func (s stored) epochs() *epochs.History {
	h := &epochs.History{}
	for i := 0; i < len(s.history); i += 2 {
		h.Assign(ids.LeaderEpoch(s.history[i]), ids.Offset(s.history[i+1]))
	}
	return h
}

// planOf returns the plan for a topic with one partition. The id of a segment is its index.
func planOf(t *testing.T, segments ...stored) (_ *Topic, damage error) {
	var list []*Topic
	for i, s := range segments {
		list = addSegment(list, &catalog.Segment{Partition: catalog.Partition{TopicID: ids.TopicID{1}, TopicPartition: ids.TopicPartition{Topic: "t"}},
			ID: ids.UUID{byte(i)}, Start: s.start, Last: s.end - 1, Broker: 1, Epochs: catalog.EpochsOf(s.epochs().Entries(), s.start, s.end)})
	}
	return list[0], chooseAll(t.Context(), list, fakeStore(segments), Newer)
}

type fakeStore []stored

func (f fakeStore) StateAfter(_ context.Context, seg *catalog.Segment) (snapshot, checkpoint []byte, err error) {
	return nil, f[seg.ID[0]].epochs().Encode(), f[seg.ID[0]].err
}

func (f fakeStore) OpenTransactions(_ context.Context, pieces []catalog.Piece) (open []producers.Info, err error) {
	s := f[pieces[len(pieces)-1].ID[0]]
	if s.open > 0 {
		open = []producers.Info{{ProducerID: 1, TxnFirst: s.open}}
	}
	return open, s.err
}

func (fakeStore) EachBatch(context.Context, catalog.Piece, func(batch.View) (bool, error)) error {
	return nil
}

func TestChoosesOneLineage(t *testing.T) {
	first := []int{0, 0}
	for name, c := range map[string]struct {
		segments []stored
		want     string // offsets, chosen segments, gaps, open transactions, highest epoch, result, damage
	}{
		"replicas roll at different offsets": {[]stored{{0, 10, first, 0, nil}, {0, 6, first, 0, nil}, {6, 20, []int{0, 0, 1, 12}, 0, nil}}, "0-20 [0 2] [] [] 1 possible false"},
		"an unclean election cuts the log":   {[]stored{{0, 10, first, 0, nil}, {10, 30, first, 0, nil}, {5, 15, []int{0, 0, 1, 7}, 0, nil}}, "0-15 [0 2] [] [] 1 possible false"},
		"the first leader returns":           {[]stored{{0, 10, first, 0, nil}, {5, 12, []int{0, 0, 1, 5}, 0, nil}, {10, 20, []int{0, 0, 2, 10}, 0, nil}}, "0-20 [0 2] [] [] 2 possible false"},
		"deleted records stay deleted":       {[]stored{{0, 10, first, 0, nil}, {10, 20, []int{0, 4}, 0, nil}}, "4-20 [0 1] [] [] 0 possible false"},
		"a gap, and an open transaction":     {[]stored{{5, 10, first, 7, nil}, {20, 30, first, 25, nil}}, "5-30 [0 1] [10-19] [25] 0 possible false"},
		"the last state is damaged":          {[]stored{{0, 10, first, 0, nil}, {10, 20, []int{0, 0, 3, 10}, 0, partlog.ErrCorrupt}}, "0-10 [0] [] [] 3 possible true"},
		"the store fails":                    {[]stored{{0, 10, first, 0, nil}, {10, 20, first, 0, errors.New("503")}}, "0-0 [] [] [] 0 failed false"},
	} {
		topic, damage := planOf(t, c.segments...)
		p, chosen := topic.Partitions[0], []byte{}
		for _, s := range p.segments {
			chosen = append(chosen, s.ID[0])
		}
		if got := fmt.Sprint(p.Start, "-", p.End, chosen, p.Gaps, p.OpenTransactions, topic.epoch, " ", topic.Result, " ", damage != nil); got != c.want || p.Unused != len(c.segments)-len(chosen) {
			t.Errorf("%s: %s with %d unused, want %s", name, got, p.Unused, c.want)
		}
	}
}

func TestRefusesToGuessBetweenTwoHistories(t *testing.T) {
	for name, later := range map[string]catalog.Segment{
		"a lower epoch":  {Epochs: []epochs.Entry{{Epoch: 1, Start: 10}}},
		"the same epoch": {Epochs: []epochs.Entry{{Epoch: 2, Start: 10}}, MaxTimestamp: 1},
	} {
		store := fakeStore{{history: []int{0, 0, 2, 10}}, {history: []int{0, 0, 2, 10}}}
		later.ID, later.Start, later.Last, later.EventTime = ids.UUID{1}, 10, 19, 2
		list := addSegment(addSegment(nil, &catalog.Segment{Start: 10, Last: 19, EventTime: 1, Epochs: []epochs.Entry{{Epoch: 2, Start: 10}}}), &later)
		if _ = chooseAll(t.Context(), list, store, ""); !errors.Is(list[0].err, errTwoHistories) {
			t.Errorf("%s: %v", name, list[0].err)
		}
	}
}

// A run may end after any record, and the store may have changed before the next one.
func TestSecondRunCompletesTheMetadata(t *testing.T) {
	whole := stored{start: 0, end: 10, history: []int{0, 0}}
	before, _ := planOf(t, whole, stored{start: 10, end: 20, history: []int{0, 0}})
	after, _ := planOf(t, whole, stored{start: 10, end: 20, history: []int{0, 0}}, stored{start: 10, end: 15, history: []int{0, 0, 1, 10}})
	old, p := before.Partitions[0], after.Partitions[0]
	interrupted, _ := old.records(nil, 0)
	for written := range len(interrupted) + 1 {
		c := catalog.New()
		apply := func(records []catalog.Record, err error) {
			for _, r := range records {
				c.Apply(&r, ids.NoOffset)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		apply(interrupted[:written], nil)
		apply(p.records(c.Log(p.id.Key()), 0))
		var got []string
		for _, e := range c.Log(p.id.Key()).Entries() {
			got = append(got, fmt.Sprint(e.ID[0], e.State, e.Broker))
		}
		if more, _ := p.records(c.Log(p.id.Key()), 0); strings.Join(got, ",") != "0 COPY_SEGMENT_FINISHED -1,2 COPY_SEGMENT_FINISHED -1" || len(more) > 0 {
			t.Errorf("after %d records: %v, and %d more records", written, got, len(more))
		}
		c.Apply(new(catalog.Updated(p.segments[0], catalog.DeleteStarted, 1, 0)), 7)
		if _, err := p.records(c.Log(p.id.Key()), 0); !errors.Is(err, errDeleting) {
			t.Errorf("while a broker deletes the segments: %v", err)
		}
	}
}

func TestRetentionOfTheClusterAppliesToTheDisks(t *testing.T) {
	type values = map[string]string
	cluster := values{"retention.ms": "7", "local.retention.ms": "-2", "retention.bytes": "-1", "local.retention.bytes": "-2"}
	for _, c := range []struct{ given, more values }{
		{nil, values{"local.retention.ms": "7"}},
		{values{"local.retention.ms": "1"}, nil},
		{values{"retention.ms": "5"}, nil},
		{values{"remote.log.copy.disable": "true"}, nil},
	} {
		want := values{"remote.storage.enable": "true", "retention.ms": "-1", "retention.bytes": "-1"}
		maps.Copy(want, c.given)
		if maps.Copy(want, c.more); !maps.Equal(withDefaults(c.given, cluster), want) {
			t.Errorf("%v: %v, want %v", c.given, withDefaults(c.given, cluster), want)
		}
	}
}
