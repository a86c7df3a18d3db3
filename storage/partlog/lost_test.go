package partlog

import (
	"fmt"
	"math/rand/v2"
	"os"
	"testing"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/partlog/defects"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// copyDir replaces the files of one directory by the files of another directory.
func copyDir(t testing.TB, fsys vfs.FS, from, to string) {
	t.Helper()
	if err := fsys.RemoveAll(to); err != nil {
		t.Fatal(err)
	}
	if err := fsys.MkdirAll(to); err != nil {
		t.Fatal(err)
	}
	names, err := fsys.ReadDir(from)
	for _, e := range names {
		var b []byte
		if b, err = vfs.ReadFile(fsys, from+"/"+e.Name, 1<<30); err == nil {
			err = writeFile(fsys, to+"/"+e.Name, b, true)
		}
		if err != nil {
			break
		}
	}
	if err != nil {
		t.Fatal(err)
	}
}

// TestShorterThanTheCheckpoint: the files of a log are older than its checkpoint, or the last batch of
// the log is incomplete although it begins before the recovery point. The log can be read up to its
// end, accepts new records, and reports which records are missing.
func TestShorterThanTheCheckpoint(t *testing.T) {
	for seed := range uint64(60) {
		r := rand.New(rand.NewPCG(seed, 2))
		clean, torn := seed%2 == 0, seed/2%2 == 0
		t.Run(fmt.Sprintf("seed %d clean %v torn %v", seed, clean, torn), func(t *testing.T) {
			cfg := DefaultConfig()
			mem := vfs.NewMem()
			l := mustOpen(t, testOptions(mem, quietEnv(), &cfg))
			grow := func() {
				for range 1 + r.IntN(8) {
					appendAt(t, l, 10+r.IntN(3000), testNow)
					if r.IntN(6) == 0 {
						if err := l.Roll(); err != nil {
							t.Fatal(err)
						}
					}
				}
			}
			grow()
			appendAt(t, l, 100, testNow) // the last segment is not empty
			kept, dir := l.EndOffset(), l.Dir()
			if err := l.Close(true); err != nil {
				t.Fatal(err)
			}
			copyDir(t, mem, dir, "/copy")
			l = mustOpen(t, testOptions(mem, quietEnv(), &cfg))
			grow()
			point := l.EndOffset()
			if err := l.Close(true); err != nil {
				t.Fatal(err)
			}
			copyDir(t, mem, "/copy", dir)
			if torn {
				kept--
				cutLastFile(t, mem, dir, int64(1+r.IntN(100)))
			}
			o := testOptions(mem, quietEnv(), &cfg)
			o.CleanShutdown, o.RecoveryPoint = clean, point
			warned := 0
			o.Env.Warn = func(ids.TopicPartition, string, error) { warned++ }
			l = mustOpen(t, o)
			if lost := l.Defects().LostEnd(); l.EndOffset() != kept || lost.From != kept || lost.To != point || warned == 0 {
				t.Fatalf("end %d, want %d; missing [%d, %d) of %d, %d warnings", l.EndOffset(), kept, lost.From, lost.To, point, warned)
			}
			grow()
			readAll(t, l, 0, 5000)
			if err := l.Close(true); err != nil {
				t.Fatal(err)
			}
			o.CleanShutdown, o.RecoveryPoint = true, l.RecoveryPoint()
			l = mustOpen(t, o)
			if lost := l.Defects().LostEnd(); !lost.Empty() {
				t.Errorf("missing after another clean stop: [%d, %d)", lost.From, lost.To)
			}
		})
	}
}

// cutLastFile removes the last n bytes of the last segment's log.
func cutLastFile(t testing.TB, fsys vfs.FS, dir string, n int64) {
	t.Helper()
	names, err := fsys.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	last := ""
	for _, e := range names {
		if _, suffix, ok := splitName(e.Name); ok && suffix == ".log" {
			last = e.Name
		}
	}
	f, err := fsys.OpenFile(dir+"/"+last, os.O_RDWR)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	size, err := f.Size()
	if err == nil {
		err = f.Truncate(size - n)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// TestDamageAfterACleanStop: the header of one batch is damaged while the log is closed. The
// batches after it were flushed and must be kept, although the damage hides where they begin.
func TestDamageAfterACleanStop(t *testing.T) {
	const batches, size = 9, 300
	for damaged := range batches - 1 { // a damaged last batch looks like a torn batch
		cfg := DefaultConfig()
		mem := vfs.NewMem()
		l := mustOpen(t, testOptions(mem, quietEnv(), &cfg))
		for range batches {
			appendAt(t, l, size, testNow)
		}
		end, dir := l.EndOffset(), l.Dir()
		if err := l.Close(true); err != nil {
			t.Fatal(err)
		}
		name := dir + "/00000000000000000000.log"
		b, err := vfs.ReadFile(mem, name, 1<<20)
		if err != nil {
			t.Fatal(err)
		}
		b[damaged*len(b)/batches+16] ^= 4 // the magic number
		if err := writeFile(mem, name, b, true); err != nil {
			t.Fatal(err)
		}
		o := testOptions(mem, quietEnv(), &cfg)
		o.CleanShutdown, o.RecoveryPoint = true, end
		l = mustOpen(t, o)
		if l.EndOffset() != end || l.Defects().Count(defects.Damage) != 1 {
			t.Errorf("with batch %d damaged the log ends at %d, want %d", damaged, l.EndOffset(), end)
		}
		appendAt(t, l, size, testNow)
		if after, err := vfs.ReadFile(mem, name, 1<<20); err != nil || len(after) <= len(b) {
			t.Errorf("with batch %d damaged %d of %d bytes are left: %v", damaged, len(after), len(b), err)
		}
	}
}
