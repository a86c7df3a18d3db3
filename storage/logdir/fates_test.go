package logdir

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/deletion"
	"github.com/gregorbroker/gregor/storage/epochs"
	"github.com/gregorbroker/gregor/storage/logdir/retired"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/vfs"
)

var rewrite = flag.Bool("rewrite", false, "write the transcripts in testdata again")

type named[T any] struct {
	name  string
	value T
}

// The leader epochs before 5 are covered by the evidence with a limit, and by the deletion of a topic that waits.
var evidenceCases = []named[[]retired.Evidence]{
	{"none", nil},
	{"deleted", []retired.Evidence{{Why: deletion.TopicDeleted, Topic: id1, Before: retired.AnyEpoch}}},
	{"deleted<5", []retired.Evidence{{Why: deletion.TopicDeleted, Topic: id1, Before: 5}}},
	{"namesake", []retired.Evidence{{Why: deletion.TopicDeleted, Topic: ids.TopicID{2}, Before: retired.AnyEpoch}}},
	{"moved", []retired.Evidence{{Why: deletion.Reassigned, Topic: id1, Before: retired.AnyEpoch}}},
	{"moved<5", []retired.Evidence{{Topic: id1, Before: 5, Committed: 1}}},
	{"copied<5", []retired.Evidence{{Why: deletion.Copied, Topic: id1, Before: 5}}},
	{"moved<5,deleted<7", []retired.Evidence{{Topic: id1, Before: 5, Committed: 1}, {Why: deletion.TopicDeleted, Topic: id1, Before: 7}}},
}

func folderCases() []named[func(*node)] {
	written := func(n *node, epoch ids.LeaderEpoch) {
		n.must(n.appendBytes(n.log(tp0, id1), 1, epoch))
		n.must(n.log(tp0, id1).Flush())
	}
	restarted := func(epoch ids.LeaderEpoch, file, content string) func(*node) {
		return func(n *node) {
			written(n, epoch)
			n.must(n.s.Close(3, n.hw))
			if name := "/d/" + tp0.String() + "/" + file; content != "" {
				n.must(partlog.ReplaceFile(n.fs, name, []byte(content)))
			} else if file != "" {
				n.must(n.fs.Remove(name))
			}
			n.s = n.open("/d")
		}
	}
	return []named[func(*node)]{
		{"no directory", func(*node) {}},
		{"open, empty", func(n *node) { n.log(tp0, id1) }},
		{"open, epoch 4", func(n *node) { written(n, 4) }},
		{"open, epoch 5", func(n *node) { written(n, 5) }},
		{"closed, epoch 4", restarted(4, "", "")},
		{"closed, epoch 5", restarted(5, "", "")},
		{"closed, no epochs", restarted(5, epochs.FileName, "")},
		{"closed, bad epochs", restarted(4, epochs.FileName, "x")},
		{"closed, no id", restarted(4, "partition.metadata", "")},
		{"crashed, epoch 4", func(n *node) {
			written(n, 4)
			n.s.CloseUnclean()
			n.s = n.open("/d")
		}},
		{"copy of a move", func(n *node) {
			l, _, err := n.s.OpenFuture(tp0, id1, n.dir("/d"), &n.cfg)
			n.must(err)
			n.must(n.appendBytes(l, 1, 4))
			n.must(l.Flush())
		}},
	}
}

// fateOf removes a partition, and describes its folder then, and after the metadata has stopped needing it.
func fateOf(n *node, evidence []retired.Evidence, state retired.State) string {
	var out []string
	n.s.Retired.Waiting.SetStatusSource(func(key ids.TopicIDPartition) retired.Status {
		if key.Topic != id1 || state == retired.Unneeded {
			return retired.Status{}
		}
		return retired.Status{State: state, Before: 5, DeletedAt: 9}
	})
	n.s.Retired.OnRemoval(func(list []Removed) {
		for _, r := range list {
			if r.Why != 0 {
				out = append(out, fmt.Sprintf("(%v)", r.Why))
			}
		}
	})
	describe := func() {
		out = append(out, cmp.Or(strings.TrimPrefix(n.names("/d"), tp0.String()), "nothing"))
		if l := n.s.Retired.Waiting.get(ids.TopicIDPartition{Topic: id1}); l != nil {
			out = append(out, fmt.Sprintf("waits[end=%d certain=%v newer=%v]", l.end, l.certain, l.newer))
		}
		n.s.Retired.MeasureStrays(n.now)
		for _, r := range n.dir("/d").TakeStrayReplicas() {
			out = append(out, fmt.Sprintf("compare[committed=%d]", r.Committed))
		}
	}
	n.s.RemovePartition(tp0, evidence...)
	n.must(n.s.Retired.Finish())
	describe()
	out = append(out, "→")
	state = retired.Unneeded
	n.s.Retired.Waiting.MetadataChanged()
	n.s.Retired.Waiting.Review()
	n.s.Tick(n.now+3_600_000, n.hw)
	describe()
	return strings.Join(out, " ")
}

func TestFatesOfFoldersAreAsRecorded(t *testing.T) {
	var got strings.Builder
	for _, status := range []named[retired.State]{{"unknown", retired.Unneeded}, {"waits", retired.CanReturn}, {"returned", retired.Returned}} {
		for _, evidence := range evidenceCases {
			fmt.Fprintf(&got, "topic: %s; evidence: %s\n", status.name, evidence.name)
			for _, folder := range folderCases() {
				n := newNode(t, vfs.NewMem(), "/d")
				folder.value(n)
				fmt.Fprintf(&got, "  %-19s %s\n", folder.name, fateOf(n, evidence.value, status.value))
			}
		}
	}
	const file = "testdata/fates.txt"
	if *rewrite {
		if err := os.WriteFile(file, []byte(got.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if want, err := os.ReadFile(file); err != nil || string(want) != got.String() {
		t.Errorf("the fates differ from %s (%v): run the test with -rewrite, and review the changes", file, err)
	}
}
