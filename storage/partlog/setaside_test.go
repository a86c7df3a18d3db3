package partlog

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/segment"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// The log has three segments with two batches each. Whatever has happened to its files, Open destroys no batch that is whole.
func TestRecoveryKeepsWhatItTakesOutOfTheLog(t *testing.T) {
	type files = map[string][]byte
	first, middle, last := segment.FileName(0, ".log"), segment.FileName(2, ".log"), segment.FileName(4, ".log")
	var batches [][]byte
	for i := range 6 {
		batches = append(batches, makeBatch(1, testNow, 100, int64(i), batch.Options{BaseOffset: ids.Offset(i)}))
	}
	size := len(batches[0])
	withTopicID := func(f files) { f[MetadataFile] = EncodeMetadata(ids.TopicID{7, 1}) }
	for _, c := range []struct {
		name         string
		point, start ids.Offset
		change       func(files)
		end          ids.Offset
		aside        int // bytes
	}{
		{"a torn tail", 4, 0, func(f files) { f[last] = f[last][:size+70] }, 5, 0},
		{"preallocated space", 6, 0, func(f files) { f[last] = append(f[last], make([]byte, 5000)...) }, 6, 0},
		{"a flushed batch is cut", 6, 0, func(f files) { f[last] = f[last][:size+70] }, 5, 70},
		{"an unknown format", 6, 0, func(f files) { f[last][16], f[last][size+16] = 3, 3 }, 4, 2 * size},
		{"damage without a checkpoint", 0, 0, func(f files) { f[first][70]++ }, 0, 6 * size},
		{"a missing segment", 3, 0, func(f files) { delete(f, middle) }, 2, 2 * size},
		{"a log start after the end", 6, 50, func(files) {}, 50, 6 * size},
		{"such a start, and flushed records are missing", 7, 50, withTopicID, 50, 6 * size},
		{"a swap file without its end", 6, 0, func(f files) { f[first+".swap"] = batches[0] }, 6, 0},
		{"a damaged swap file", 6, 0, func(f files) {
			f[first+".swap"], f[first+".deleted"] = f[first][:size+70], f[first]
			delete(f, first)
		}, 6, 2 * size},
	} {
		t.Run(c.name, func(t *testing.T) {
			mem, cfg := vfs.NewMem(), DefaultConfig()
			o := testOptions(mem, testEnv(t), &cfg)
			o.RecoveryPoint, o.LogStartOffset, o.SetAside = c.point, c.start, func() string { return "/data/aside" }
			f := files{first: slices.Concat(batches[:2]...), middle: slices.Concat(batches[2:4]...), last: slices.Concat(batches[4:]...)}
			c.change(f)
			for name, b := range f {
				if err := errors.Join(mem.MkdirAll(o.Dir), writeFile(mem, o.Dir+"/"+name, b, true)); err != nil {
					t.Fatal(err)
				}
			}
			contents := func(dir string) (all []byte) {
				names, _ := mem.ReadDir(dir)
				for _, e := range names {
					b, _ := vfs.ReadFile(mem, dir+"/"+e.Name, 1<<20)
					all = append(all, b...)
				}
				return all
			}
			before := contents(o.Dir)
			end, aside := mustOpen(t, o).EndOffset(), contents("/data/aside")
			if end != c.end || len(aside) != c.aside {
				t.Errorf("the log ends at %d, and %d bytes are set aside; want %d and %d", end, len(aside), c.end, c.aside)
			}
			for i, b := range batches {
				if bytes.Contains(before, b) && !bytes.Contains(append(contents(o.Dir), aside...), b) {
					t.Errorf("batch %d is destroyed", i)
				}
			}
		})
	}
}

// This test covers an exception. In general, these parts of a log are set aside:
//   - The segments after a gap or a cut, and those of a log that ends before its start offset. The latter are deleted
//     if a power cut explains them.
//   - Invalid bytes at the end of a log, if they were flushed or contain a whole batch. Without space for the copy, the
//     log is not opened.
//   - The old segments of a damaged .swap file of the cleaner. If all of them still exist, only that file is dropped.
//   - The records that a follower truncates, if some were below its high watermark. Without space for the copy, the
//     follower waits. With unclean.leader.election.enable=true it keeps nothing.
//   - The local records that the store may lack, if a leader's log ends before its remote segments.
func TestPowerCutAfterDeleteRecordsSetsNothingAside(t *testing.T) {
	for clean, wantAside := range map[bool]bool{false: false, true: true} {
		mem, cfg := vfs.NewMem(), DefaultConfig()
		o := testOptions(mem, testEnv(t), &cfg)
		l := mustOpen(t, o)
		_, err := l.AppendAsLeader(makeBatch(3, testNow, 10, 1, batch.Options{}), 0, Client, testNow, nil)
		if err = errors.Join(err, l.Close(true)); err != nil {
			t.Fatal(err)
		}
		o.CleanShutdown, o.RecoveryPoint, o.LogStartOffset, o.SetAside = clean, 3, 5, func() string { return "/data/aside" }
		end := mustOpen(t, o).EndOffset()
		if _, missing := mem.Stat("/data/aside"); end != 5 || (missing == nil) != wantAside {
			t.Errorf("clean=%v: the log ends at %d, and the stray: %v; want 5 and aside=%v", clean, end, missing, wantAside)
		}
	}
}
