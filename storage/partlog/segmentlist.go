package partlog

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"slices"
	"sync/atomic"

	"github.com/gregorbroker/gregor/internal/bubble"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/deletion"
	"github.com/gregorbroker/gregor/storage/epochs"
	"github.com/gregorbroker/gregor/storage/privatefile"
	"github.com/gregorbroker/gregor/storage/segment"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// SegmentListFile lists the sealed segments of a log. Without it, a segment that an operator has removed could not be told
// from one that retention or the cleaner has removed.
//
// A segment is added when it is sealed, and synced by the next flush. It leaves the list durably before its file is removed or becomes
// shorter. So the list may lack segments, but a listed segment must exist.
//
// The version of the format is part of the name. A server that does not know the name cannot update the list, and removes
// it for its suffix when it opens the log. So a list is never outdated. segmentlist_format.go has the entries.
const SegmentListFile = privatefile.SegmentList

// listEntry describes one segment.
type listEntry struct {
	base, next ids.Offset // next is 0 for the active segment
	size       int64      // in bytes; of a hole, the size that the segment had
	isHole     bool
	// isFlushed: no power cut can have shortened the segment. The checkpoint of the recovery point says so up to a minute later.
	isFlushed bool
	// aborts is Segment.Aborts. Without it, a removed or shortened transaction index would turn aborts into commits.
	aborts  int32
	newest  listedNewest  // zero if there is none
	arrival listedArrival // zero if there is none
}

// listedArrival is the result of Segment.StoredArrival for a segment of this size.
type listedArrival struct{ ms, size int64 }

// listedNewest is the result of Segment.DistantMax for a segment of this size.
type listedNewest struct {
	offset ids.Offset
	size   int64
}

// listed is the contents of SegmentListFile.
type listed struct {
	sealed     []listEntry          // ordered by offset
	aborts     map[ids.Offset]int32 // see Segment.Aborts
	newest     map[ids.Offset]listedNewest
	arrivals   map[ids.Offset]listedArrival
	epochs     map[ids.Offset][]epochs.Entry // by the base offset of their segment
	entries    int                           // in the file
	isVersion1 bool
}

// appendEntry appends the entry of a segment, after its epoch entries. So a power cut cannot leave an entry with only
// some of its epochs. Callers hold mu.
func (l *Log) appendEntry(b []byte, e listEntry) []byte {
	for _, epoch := range epochsIn(l.epochs.Entries(), e.base, e.next) {
		b = storedEntry{kind: epochEntry, offset: epoch.Start, number: int64(epoch.Epoch)}.appendTo(b)
	}
	return e.appendTo(b)
}

// allEpochs returns the epochs of all sealed segments, in order.
func (list *listed) allEpochs() (all []epochs.Entry) {
	for _, e := range list.sealed {
		all = append(all, list.epochs[e.base]...)
	}
	return all
}

// readList returns the valid entries of a directory's list.
func readList(dir *segment.Dir) (listed, error) {
	b, err := vfs.ReadFile(dir.FS, dir.Path+"/"+SegmentListFile, 1<<30)
	if !errors.Is(err, fs.ErrNotExist) {
		return parseList(b, listEntrySize, parseEntry), err
	}
	b, err = vfs.ReadFile(dir.FS, dir.Path+"/"+privatefile.SegmentListV1, 1<<30)
	if errors.Is(err, fs.ErrNotExist) {
		return listed{}, nil
	}
	list := parseList(b, entrySizeV1, parseEntryV1)
	list.isVersion1 = true
	return list, err
}

// isListName reports whether a file is a list of any version.
func isListName(name string) bool {
	return name == SegmentListFile || name == privatefile.SegmentListV1
}

// segmentList is the state of SegmentListFile.
type segmentList struct {
	// These fields are guarded by Log.mu.
	version int64     // grows with each change of the listed segments
	synced  int64     // the version at the last flush
	last    listEntry // the latest entry of an active segment
	// awaitsTick: a segment was sealed after its flush, so no flush is due that would sync its entry.
	awaitsTick bool
	// refilled has the entries of the holes that Open has found filled, until finishRefills has ended.
	refilled []listEntry

	mu      bubble.Mutex // held while the file is written; no other lock is taken meanwhile
	dir     segment.Dir
	entries int          // in the file
	written atomic.Int64 // the version in the file
	newest  int64        // the version of the latest update, which may have failed
	closed  bool
	// hasVersion1: the file of version 1 exists. It stays until the list changes, so an upgrade adds no fsync to a start.
	hasVersion1 bool
}

// ensureList returns the state of the list, and creates it if necessary. Callers hold mu.
func (l *Log) ensureList() *segmentList {
	if l.list == nil {
		l.list = &segmentList{dir: l.dir.Dir}
	}
	return l.list
}

// listUpdate is the contents of the list at one moment. Its zero value does nothing.
type listUpdate struct {
	list    *segmentList
	version int64
	data    []byte
	hasHole bool
}

// entryOf returns the entry of the segment with index i, and whether it belongs in the list. Callers hold mu.
func (l *Log) entryOf(i int) (e listEntry, belongs bool) {
	s := l.segs[i]
	e = listEntry{base: s.Base, aborts: max(s.Aborts, 0)}
	if offset, distant := s.DistantMax(); distant {
		e.newest = listedNewest{offset: offset, size: sizeOf(s)}
	}
	if ms := s.StoredArrival(); ms > 0 {
		e.arrival = listedArrival{ms: ms, size: sizeOf(s)}
	}
	if i+1 == len(l.segs) {
		return e, s.Aborts > 0 || e.newest.size > 0 || e.arrival.size > 0
	}
	if l.list != nil {
		if at := slices.IndexFunc(l.list.refilled, func(e listEntry) bool { return e.base == s.Base }); at >= 0 {
			return l.list.refilled[at], true
		}
	}
	size, err := s.Size()
	if m := l.defects.holeIn(s); m != nil {
		isFlushed := m.Flushed || m.To <= l.recovered
		return listEntry{base: s.Base, next: m.To, size: m.Size, isHole: true, isFlushed: isFlushed}, true
	}
	e.next, e.size = l.segs[i+1].Base, size
	e.isFlushed = e.next <= l.recovered
	return e, err == nil && !s.Unlisted
}

// planList returns the update that brings the file up to date. Callers hold mu.
func (l *Log) planList() listUpdate {
	if l.list == nil {
		return listUpdate{}
	}
	l.list.version++
	u := listUpdate{list: l.list, version: l.list.version}
	for i := range l.segs {
		if e, belongs := l.entryOf(i); belongs {
			u.data = l.appendEntry(u.data, e)
			u.hasHole = u.hasHole || e.isHole
		}
	}
	return u
}

// write replaces the file durably. If that is not possible it removes the file, because segments must be deleted
// also on a full disk. A later Tick then writes it again. A log with a hole keeps the outdated file instead: after a
// crash that may show a hole too many, but nothing else shows the real one.
func (u listUpdate) write() error {
	f := u.list
	if f == nil {
		return nil
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.closed || u.version < f.newest {
		return nil
	}
	f.newest = u.version
	name := f.dir.Path + "/" + SegmentListFile
	if ReplaceFile(f.dir.FS, name, u.data) != nil {
		if u.hasHole {
			return nil
		}
		if err := f.removeVersion1(); err != nil { // first, because it would count again without the newer file
			return err
		}
		if err := f.remove(SegmentListFile); err != nil {
			return err
		}
		if err := f.dir.FS.SyncDir(f.dir.Path); err != nil && !vfs.Unavailable(err) { // the sync after the deletion covers it
			return err
		}
		return nil
	}
	f.entries = len(u.data) / listEntrySize
	f.written.Store(u.version)
	_ = f.removeVersion1() // readers prefer the new file, and the next update tries again
	return nil
}

// removeVersion1 removes the file of version 1, if there is one. Callers hold f.mu.
func (f *segmentList) removeVersion1() error {
	if !f.hasVersion1 {
		return nil
	}
	err := f.remove(privatefile.SegmentListV1)
	f.hasVersion1 = err != nil
	return err
}

func (f *segmentList) remove(name string) error {
	if err := deletion.Remove(f.dir.FS, f.dir.Path+"/"+name, deletion.NoRecords); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// omitsHole reports whether the update has a hole, which the file may not show because write has failed.
func (u listUpdate) omitsHole() bool { return u.hasHole && u.list.written.Load() < u.version }

// updateList writes the list if it is out of date. Callers hold no lock.
func (l *Log) updateList() error {
	l.mu.Lock()
	var u listUpdate
	if l.list != nil && l.list.written.Load() != l.list.version && l.usable() == nil {
		u = l.planList()
	}
	unsynced, dir := l.list != nil && l.list.awaitsTick && l.usable() == nil, l.dir.Dir
	if unsynced {
		l.list.awaitsTick = false
	}
	l.mu.Unlock()
	if unsynced && vfs.SyncFile(dir.FS, dir.Path+"/"+SegmentListFile) == nil {
		_ = dir.FS.SyncDir(dir.Path) // the next flush syncs both again, and reports a failure
	}
	return u.write()
}

// addToList lists the sealed segments with the indexes [from, to), whose names must be durable. Callers hold mu.
func (l *Log) addToList(from, to int) {
	for i := from; i < to; i++ {
		l.segs[i].Unlisted = false
		storeArrival(l.segs[i])
	}
	l.appendToList(from, to)
}

// appendToList appends the entries of the segments with the indexes [from, to). It does not wait for another
// writer, and leaves failures to updateList. Callers hold mu.
func (l *Log) appendToList(from, to int) {
	if from >= to || l.tp.Topic == ids.MetadataTopic { // the quorum compares its log with its snapshots
		return
	}
	f := l.ensureList()
	var b []byte
	for i := from; i < to; i++ {
		if e, belongs := l.entryOf(i); belongs {
			b = l.appendEntry(b, e)
		}
	}
	if f.version++; !f.mu.TryLock() {
		return
	}
	defer f.mu.Unlock()
	if f.closed || f.hasVersion1 || f.written.Load() != f.version-1 {
		return
	}
	file, err := f.dir.FS.OpenFile(f.dir.Path+"/"+SegmentListFile, os.O_RDWR|os.O_CREATE)
	if err != nil {
		return
	}
	defer file.Close()
	size, err := file.Size()
	if err != nil || size < int64(f.entries)*listEntrySize { // somebody has removed the file
		return
	}
	if f.entries == 0 { // see releaseList
		f.entries = int(size / listEntrySize)
	}
	if _, err := file.WriteAt(b, int64(f.entries)*listEntrySize); err == nil {
		f.entries += len(b) / listEntrySize
		f.written.Store(f.version)
	}
	if f.entries > maxReplacedEntries+entriesPerSegment*len(l.segs)+len(l.epochs.Entries()) {
		f.version++ // so that updateList writes the file again
	}
}

const (
	// maxReplacedEntries bounds the list of a log that is written and saved again and again.
	maxReplacedEntries = 128
	entriesPerSegment  = 4 // one each of its own, its arrival, its newest batch and its first epoch
)

// releaseList frees the state of a saved list that has only the arrival of the active segment, as most idle logs have. No
// change of the log must update such a file, and the next entry is appended to it. Callers hold mu.
func (l *Log) releaseList() {
	f := l.list
	if f == nil || len(l.segs) != 1 || f.hasVersion1 || f.synced != f.version || f.written.Load() != f.version {
		return
	}
	if e, _ := l.entryOf(0); e.aborts == 0 && e.newest.size == 0 {
		l.list = nil
	}
}

// listActive appends the entry of the active segment, if it needs one and the entry has changed. Callers hold mu.
func (l *Log) listActive() {
	if n := len(l.segs); n > 0 {
		storeArrival(l.segs[n-1])
		if e, belongs := l.entryOf(n - 1); belongs && e != l.ensureList().last {
			l.list.last = e
			l.appendToList(n-1, n)
		}
	}
}

// unlist takes the sealed segments that overlap [from, to) out of the list. The caller must write the update before it removes or
// shortens them. Callers hold mu.
func (l *Log) unlist(from, to ids.Offset) listUpdate {
	found := false
	for i := max(l.segs.floor(from), 0); i+1 < len(l.segs) && l.segs[i].Base < to; i++ {
		l.segs[i].Unlisted, found = true, true
	}
	if !found {
		return listUpdate{}
	}
	return l.planList()
}

// withListFile calls f while nobody writes the list. f gets a stand-in if there is no list. Callers hold mu.
func (l *Log) withListFile(f func(*segmentList)) {
	list := cmp.Or(l.list, &segmentList{})
	list.mu.Lock()
	defer list.mu.Unlock()
	f(list)
}

// adoptList makes the list that Open has read match the segments and the history of leader epochs. It needs no sync if
// only segments or epochs are added.
func (o *opening) adoptList(list listed) error {
	l := o.log
	if l.list != nil && l.list.version > 0 { // the recovery has changed the file
		return l.planList().write()
	}
	if list.entries > 0 {
		l.ensureList().entries = list.entries
	}
	complete := len(list.sealed) // the number of segments that need no new entry
	for i, was := range list.sealed {
		if i+1 >= len(l.segs) {
			return l.planList().write()
		}
		e, _ := l.entryOf(i)
		e.newest, e.arrival = listedNewest{}, listedArrival{} // list.sealed has neither
		if e.isFlushed = was.isFlushed; e != was {
			return l.planList().write()
		}
		if !slices.Equal(list.epochs[e.base], epochsIn(l.epochs.Entries(), e.base, e.next)) {
			complete = min(complete, i)
		}
	}
	l.addToList(complete, len(l.segs)-1)
	if s := l.segs.active(); s != nil && s.Aborts > 0 && s.Aborts != list.aborts[s.Base] {
		l.appendToList(len(l.segs)-1, len(l.segs))
	}
	return nil
}
