package logdir

import (
	"bytes"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/logdir/retired"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/vfs"
)

func TestStraysAreMeasuredUntilTheyAreDeleted(t *testing.T) {
	mem := vfs.NewMem()
	n := newNode(t, mem, "/d")
	n.s.CloseUnclean()
	write := func(folder string, size int) {
		n.must(mem.MkdirAll(folder))
		f, err := mem.OpenFile(folder+"/00000000000000000000.log", os.O_RDWR|os.O_CREATE)
		n.must(err)
		_, err = f.WriteAt(bytes.Repeat([]byte{1}, size), 0)
		n.must(err)
		n.must(f.Close())
	}
	old := "/d/" + retired.Name(tp1, retired.Token([16]byte{1}), retired.StraySuffix)
	write(old, 100)
	write("/d/"+tp0.String(), 23)
	var warnings []string
	o := n.options("/d")
	o.Env.Warn = func(_ ids.TopicPartition, text string, err error) {
		if strings.Contains(text, "stray") {
			warnings = append(warnings, filepath.ToSlash(err.Error()))
		}
	}
	s, err := Open(o)
	n.must(err)
	defer s.CloseUnclean()
	measure := func(want Strays) {
		t.Helper()
		n.now += strayCheckMs
		s.Retired.MeasureStrays(n.now)
		got := s.AllDirs()[0].Strays()
		got.Latest, _, _ = strings.Cut(filepath.Base(got.Latest), ".")
		if got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
	measure(Strays{Folders: 1, Bytes: 100, Latest: tp1.String()})
	n.must(s.RemoveNow(tp0))
	measure(Strays{Folders: 2, Bytes: 123, Latest: tp0.String()})
	n.must(mem.RemoveAll(old))
	measure(Strays{Folders: 1, Bytes: 23, Latest: tp0.String()})
	if want := []string{"/d: directories: 1, bytes: 100", "/d: directories: 2, bytes: 123"}; !slices.Equal(warnings, want) {
		t.Errorf("warnings %q, want %q", warnings, want)
	}
}

func TestStraysWithoutRecordsAreNotCounted(t *testing.T) {
	const log = "00000000000000000000.log"
	for _, c := range []struct {
		name          string
		files         map[string]string
		kept, counted bool
	}{
		{"no file", nil, false, false},
		{"empty files", map[string]string{log: "", partlog.MetadataFile: ""}, false, false},
		{"zeros", map[string]string{log: strings.Repeat("\x00", 3*strayChunk)}, false, false},
		{"auxiliary files", map[string]string{"00000000000000000000.index.deleted": "x", "leader-epoch-checkpoint.tmp": "x",
			partlog.SegmentListFile: "x", "00000000000000000007.snapshot": "x"}, false, false},
		{"a topic id", map[string]string{log: "", partlog.MetadataFile: string(partlog.EncodeMetadata(id1))}, true, false},
		{"one byte before zeros", map[string]string{log: "x" + strings.Repeat("\x00", 3*strayChunk)}, true, true},
		{"a segment that is marked as deleted", map[string]string{log + ".deleted": "x"}, true, true},
		{"an unknown file", map[string]string{"notes": "x"}, true, true},
		{"a directory", map[string]string{"saved/" + log: "x"}, true, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			mem := vfs.NewMem()
			n := newNode(t, mem, "/d")
			n.s.CloseUnclean()
			folder := "/d/" + retired.Name(tp1, retired.Token([16]byte{1}), retired.StraySuffix)
			n.must(mem.MkdirAll(folder))
			for name, content := range c.files {
				n.must(mem.MkdirAll(path.Dir(folder + "/" + name)))
				n.must(partlog.ReplaceFile(mem, folder+"/"+name, []byte(content)))
			}
			n.s = n.open("/d")
			n.s.Retired.MeasureStrays(n.now)
			_, err := mem.Stat(folder)
			if kept, counted := err == nil, n.dir("/d").Strays().Folders > 0; kept != c.kept || counted != c.counted {
				t.Errorf("kept=%v counted=%v, want %v and %v", kept, counted, c.kept, c.counted)
			}
		})
	}
}

func TestLastSpaceIsThatOfTheLatestTick(t *testing.T) {
	mem := vfs.NewMem()
	n := newNode(t, mem, "/d")
	fillUp(t, mem, 8<<20, 3<<20)
	n.s.Tick(n.now, n.hw)
	mem.SetCapacity(9 << 20)
	if got, want := fmt.Sprint(n.s.AllDirs()[0].LastSpace()), fmt.Sprint(3<<20, 8<<20); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
