package replica

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/ids"
)

var rewrite = flag.Bool("rewrite", false, "write the transcripts in testdata again")

// departureEvent changes partition t-0, which broker 1 has led in leader epoch 5 beside broker 2.
type departureEvent struct {
	name    string
	records []records.Record // a snapshot if it begins with nil
}

func partitionOfT(leader ids.NodeID, epoch ids.LeaderEpoch, replicas, isr []ids.NodeID) []records.Record {
	return []records.Record{
		&records.TopicRecord{Name: "t", TopicID: idOf("t", 1)},
		&records.PartitionRecord{TopicID: idOf("t", 1), Replicas: replicas, ISR: isr, Leader: leader, LeaderEpoch: epoch,
			Directories: make([]ids.DirectoryID, len(replicas))},
		&records.ConfigRecord{ResourceType: int8(image.TopicResource), ResourceName: "t", Name: "cleanup.policy", Value: new("compact")},
	}
}

func departureHistories() (all [][]departureEvent) {
	type nodes = []ids.NodeID
	change := func(name string, leader ids.NodeID, replicas, isr, adding nodes) departureEvent {
		return departureEvent{name, []records.Record{&records.PartitionChangeRecord{TopicID: idOf("t", 1), Leader: leader,
			Replicas: replicas, ISR: isr, AddingReplicas: adding, LeaderRecoveryState: -1}}}
	}
	snapshot := func(name string, content []records.Record) departureEvent {
		return departureEvent{name, append([]records.Record{nil}, content...)}
	}
	unclean := departureEvent{"unclean", slices.Concat( // an election without a leader before it, and outside the ISR
		change("", ids.NoNode, nil, nodes{1}, nil).records, change("", 2, nil, nodes{2}, nil).records)}
	moved := change("moved", 2, nodes{2}, nodes{2}, nil)
	back := change("back", 2, nodes{2, 1}, nodes{2}, nodes{1})
	deleted := departureEvent{"deleted", []records.Record{&records.RemoveTopicRecord{TopicID: idOf("t", 1)}}}
	for _, before := range [][]departureEvent{
		nil,
		{change("lagging", 2, nil, nodes{2}, nil)},
		{unclean},
		{unclean, change("in-sync", 2, nil, nodes{2, 1}, nil)},
		{snapshot("snapshot-in-sync", partitionOfT(2, 6, nodes{1, 2}, nodes{1, 2}))},
		{snapshot("snapshot-lagging", partitionOfT(2, 6, nodes{1, 2}, nodes{2}))},
	} {
		for _, end := range [][]departureEvent{
			{deleted}, {moved}, {moved, deleted}, {moved, back},
			{{"moved-and-back", slices.Concat(moved.records, back.records)}},
			{snapshot("snapshot-empty", nil)},
			{snapshot("snapshot-elsewhere", partitionOfT(2, 9, nodes{2}, nodes{2}))},
		} {
			all = append(all, slices.Concat(before, end))
		}
	}
	return all
}

func (w *world) applyEvents(events []departureEvent) {
	for _, e := range events {
		if e.records[0] != nil {
			w.apply(e.records...)
			continue
		}
		d := image.NewSnapshotDelta(w.img)
		for _, r := range e.records[1:] {
			if err := d.Replay(r); err != nil {
				w.t.Fatal(err)
			}
		}
		if err := d.FinishSnapshot(); err != nil {
			w.t.Fatal(err)
		}
		w.img = d.Apply(w.img.Provenance)
		w.m.Apply(d, w.img)
	}
}

// folderAfter restarts a broker that has three records, and describes their folder after the events.
func folderAfter(t *testing.T, replayed, later []departureEvent) string {
	w := newWorld(t)
	w.apply(partitionOfT(1, 5, []ids.NodeID{1}, []ids.NodeID{1})[:2]...) // not compacted yet, so it needs no keys
	w.mustAppend(tp("t", 0), 3)
	w.m.Close()
	if err := w.logs.Close(9, func(ids.TopicPartition) (ids.Offset, bool) { return 3, true }); err != nil {
		t.Fatal(err)
	}
	w.open()
	defer w.logs.CloseUnclean()
	core, lines := observer.New(zap.InfoLevel)
	w.img, w.m.log = image.Empty(), zap.New(core)
	w.m.registered.Store(false)
	w.apply(partitionOfT(1, 5, []ids.NodeID{1, 2}, []ids.NodeID{1, 2})...)
	w.applyEvents(replayed)
	w.m.MarkStrays()
	w.applyEvents(later)
	w.m.Close()
	w.m.finishRemovals()
	w.logs.Retired.MeasureStrays(0)
	if deleted := lines.FilterFieldKey("reason").All(); len(deleted) > 0 {
		return fmt.Sprint("deleted: ", deleted[0].ContextMap()["reason"])
	}
	if strays := w.logs.AllDirs()[0].TakeStrayReplicas(); len(strays) > 0 {
		return fmt.Sprint("stray, committed ", strays[0].Committed)
	}
	if slices.Contains(w.names(), "t-0") {
		return "in use"
	}
	return fmt.Sprint(w.names())
}

// The events before "START" are replayed by the starting broker, and the others happen while it runs.
func TestRemovedReplicasAreAsRecorded(t *testing.T) {
	var got strings.Builder
	for _, events := range departureHistories() {
		var names []string
		for _, e := range events {
			names = append(names, e.name)
		}
		for start := range len(events) + 1 {
			history := strings.Join(slices.Concat(names[:start], []string{"START"}, names[start:]), " ")
			fmt.Fprintf(&got, "%-50s %s\n", history, folderAfter(t, events[:start], events[start:]))
		}
	}
	const file = "testdata/removed_replicas.txt"
	if *rewrite {
		if err := os.WriteFile(file, []byte(got.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if want, err := os.ReadFile(file); err != nil || string(want) != got.String() {
		t.Errorf("the fates differ from %s (%v): run the test with -rewrite, and review the changes", file, err)
	}
}
