package partlog

import (
	"bytes"
	"errors"
	"os"
	"testing"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/segment"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// protocol/batch describes the 36 records of this file.
func TestMessagesOfOldFormats(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	data, err := os.ReadFile("../../protocol/batch/testdata/legacy.segment")
	must(err)
	mem, cfg := vfs.NewMem(), DefaultConfig()
	cfg.IndexIntervalBytes, cfg.SegmentBytes = 100, 800
	o := testOptions(mem, testEnv(t), &cfg)
	l := mustOpen(t, o)
	_, err = l.AppendAsFollower(data, 0)
	must(err)
	read := func(from ids.Offset) ([]byte, error) {
		s, err := l.Read(from, 1, 36, true)
		defer s.Release()
		b := make([]byte, s.Len)
		if s.Len > 0 {
			_, err = s.ReadAt(b, 0)
		}
		return b, err
	}
	for _, o.CleanShutdown = range []bool{true, false} {
		for _, o.RecoveryPoint = range []ids.Offset{0, 36} {
			must(l.Close(true))
			l = mustOpen(t, o)
			for off := range ids.Offset(36) {
				b, err := read(off)
				must(err)
				if h, _, err := new(segment.Decoder).Next(b); err != nil || h.Base > off || h.Last < off || !bytes.Contains(data, b) {
					t.Fatalf("offset %d: %+v, %v", off, h, err)
				}
			}
		}
	}

	good, err := read(16)
	must(err)
	f, err := mem.OpenFile(o.Dir+"/"+segment.FileName(0, segment.LogSuffix), os.O_RDWR)
	must(err)
	_, err = f.WriteAt([]byte("damage"), int64(bytes.Index(data, good)+70))
	must(err)
	_, _, searched := l.OffsetForTimestamp(15e11 + 16000)
	if _, err := read(16); !errors.Is(searched, ErrCorrupt) || !errors.Is(err, ErrCorrupt) {
		t.Fatalf("the search: %v; the read after it: %v", searched, err)
	}
	must(l.ReplaceDamaged(good))
	if at, _, err := l.OffsetForTimestamp(15e11 + 16000); err != nil || at.Offset != 16 {
		t.Fatal(at, err)
	}
	if must(l.TruncateTo(25)); l.EndOffset() != 24 {
		t.Errorf("a truncation within a compressed message leaves the end %d", l.EndOffset())
	}
	if _, err := l.ApplyRetention(testNow, 24); err != nil || l.StartOffset() != 24 {
		t.Errorf("retention leaves the start %d: %v", l.StartOffset(), err)
	}
}
