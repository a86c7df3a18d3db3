package partlog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"reflect"
	"testing"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/epochs"
	"github.com/gregorbroker/gregor/storage/privatefile"
	"github.com/gregorbroker/gregor/storage/segment"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// listV1 returns a list as earlier releases wrote it. An entry has three numbers and its flags.
func listV1(entries ...[4]int64) (b []byte) {
	for _, e := range entries {
		b, _ = binary.Append(b, binary.BigEndian, e[:3])
		b = binary.BigEndian.AppendUint32(b, uint32(e[3]))
		b = binary.BigEndian.AppendUint32(b, crc32.ChecksumIEEE(b[len(b)-28:]))
	}
	return b
}

func TestBothVersionsOfTheListHoldEveryKindOfEntry(t *testing.T) {
	sealed := listEntry{base: 0, next: 10, size: 500, isFlushed: true, aborts: 3}
	hole := listEntry{base: 10, next: 20, size: 600, isHole: true}
	want := listed{sealed: []listEntry{sealed, hole}, aborts: map[ids.Offset]int32{0: 3, 10: 0, 20: 1}, entries: 6,
		newest: map[ids.Offset]listedNewest{0: {4, 500}}, arrivals: map[ids.Offset]listedArrival{},
		epochs: map[ids.Offset][]epochs.Entry{0: {{Epoch: 7, Start: 2}}, 10: nil, 20: nil}}

	v1 := listV1([4]int64{math.MinInt64, 2, 7}, [4]int64{0, 10, 500, 3<<6 | 3}, [4]int64{-1, 4, 500},
		[4]int64{10, 20, -600}, [4]int64{20, 0, 0, 1}, [4]int64{20, 30, 700})
	v2 := storedEntry{kind: epochEntry, offset: 2, number: 7}.appendTo(nil)
	sealed.newest = listedNewest{4, 500}
	for _, e := range []listEntry{sealed, hole, {base: 20, aborts: 1}, {base: 20, next: 30, size: 700}} {
		v2 = e.appendTo(v2)
	}
	const storedHole = "0200" + "000000000000000a" + "0000000000000014" + "0000000000000258" + "00000000"
	if got := fmt.Sprintf("%x", hole.appendTo(nil)[:listEntrySize-4]); got != storedHole {
		t.Errorf("a hole is stored as %s", got)
	}
	v1[len(v1)-1]++ // the last entry is damaged
	v2[len(v2)-1]++
	for version, got := range []listed{parseList(v1, entrySizeV1, parseEntryV1), parseList(v2, listEntrySize, parseEntry)} {
		if !reflect.DeepEqual(got, want) {
			t.Errorf("version %d:\n got %+v\nwant %+v", version+1, got, want)
		}
	}
}

// toVersion1 replaces the list of a closed log that has no aborts.
func toVersion1(t *testing.T, l *Log, withEpochs bool) {
	list, err := readList(&l.dir.Dir)
	var entries [][4]int64
	for _, e := range list.sealed {
		for _, epoch := range list.epochs[e.base] {
			if withEpochs {
				entries = append(entries, [4]int64{math.MinInt64, int64(epoch.Start), int64(epoch.Epoch)})
			}
		}
		if e.isHole {
			e.size = -e.size
		}
		entries = append(entries, [4]int64{int64(e.base), int64(e.next), e.size, 2})
	}
	must(t, errors.Join(err, l.dir.FS.Remove(l.Dir()+"/"+SegmentListFile)))
	putVersion1(t, l, listV1(entries...))
}

func putVersion1(t *testing.T, l *Log, contents []byte) {
	must(t, writeFile(l.dir.FS, l.Dir()+"/"+privatefile.SegmentListV1, contents, true))
}

func wantOnlyList(t *testing.T, l *Log, want string) {
	t.Helper()
	for _, name := range []string{SegmentListFile, privatefile.SegmentListV1} {
		if _, err := vfs.ReadFile(l.dir.FS, l.Dir()+"/"+name, 1<<20); (err == nil) != (name == want) {
			t.Errorf("%s: %v, want only %s", name, err, want)
		}
	}
}

func wantHoleAt8(t *testing.T, l *Log) {
	t.Helper()
	if found := l.Defects(); len(found) != 1 || found[0].From != 8 || found[0].To != 12 {
		t.Errorf("the defects are %+v, want the offsets 8 to 11", found)
	}
}

func TestListOfVersion1IsMigratedAtItsFirstChange(t *testing.T) {
	l := logOfManyEpochs(t)
	l = afterStop(t, l, func() { removeEach(t, l, segment.LogSuffix, 8) })
	l = afterStop(t, l, func() { toVersion1(t, l, true) })
	wantHoleAt8(t, l)
	l = afterStop(t, l, func() {})
	wantOnlyList(t, l, privatefile.SegmentListV1)
	if s, err := Summarize(l.dir.FS, l.Dir(), 0, 0, new(DefaultConfig())); err != nil || !s.HasWork {
		t.Errorf("the summary misses the hole: %+v, %v", s, err)
	}

	_, err := l.AppendAsFollower(storedBatch(16, 6, 5), 9)
	must(t, errors.Join(err, l.Roll(), l.Flush()))
	l = afterKill(t, l) // an entry of the new segment must not hide the old list
	wantHoleAt8(t, l)
	l = afterStop(t, l, func() { removeCheckpoint(t, l) })
	wantOnlyList(t, l, SegmentListFile)
	wantHoleAt8(t, l)
	wantManyEpochs(t, l, "after the migration")
}

func TestListOfVersion1ShowsALossBeforeTheUpgrade(t *testing.T) {
	l := logOfManyEpochs(t)
	l = afterStop(t, l, func() {
		toVersion1(t, l, true)
		removeEach(t, l, segment.LogSuffix, 8)
		removeCheckpoint(t, l)
	})
	wantOnlyList(t, l, SegmentListFile)
	wantHoleAt8(t, l)
	wantManyEpochs(t, l, "after the upgrade")
}

func TestListOfAnEarlierReleaseGetsTheEpochs(t *testing.T) {
	l := logOfManyEpochs(t)
	l = afterStop(t, l, func() { toVersion1(t, l, false) })
	l = afterStop(t, l, func() {
		removeEach(t, l, segment.LogSuffix, 8)
		removeCheckpoint(t, l)
	})
	wantManyEpochs(t, l, "after the upgrade")
}

// A power cut has undone the removal of the old list, which names a segment that the log no longer has.
func TestListOfVersion1IsIgnoredBesideANewerOne(t *testing.T) {
	l := logOfManyEpochs(t)
	l = afterStop(t, l, func() { putVersion1(t, l, listV1([4]int64{8, 12, 1 << 20, 2})) })
	wantOnlyList(t, l, SegmentListFile)
	if found := l.Defects(); len(found) > 0 {
		t.Errorf("the defects are %+v", found)
	}
}
