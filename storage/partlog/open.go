package partlog

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/deletion"
	"github.com/gregorbroker/gregor/storage/epochs"
	"github.com/gregorbroker/gregor/storage/partlog/defects"
	"github.com/gregorbroker/gregor/storage/privatefile"
	"github.com/gregorbroker/gregor/storage/segment"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// ErrPolicyNeeded is returned by Open if Options.Config is nil, and the log has a gap after its recovery point. In a compacted
// log the gap is normal. In any other log a power cut has taken these records, and the log must end before them.
var ErrPolicyNeeded = errors.New("the log has a gap, and its cleanup policy is unknown")

// ErrFolderRefused means that a partition's folder belongs to another topic, or that the disk refuses its name. No file
// was changed, and the disk is healthy.
var ErrFolderRefused = errors.New("the log cannot have its directory")

// Open opens a partition's log. If its directory does not exist, the log is empty and
// the first append creates it.
//
// After a clean shutdown only the last batches are read. Otherwise everything after the
// recovery point is checked, and the log is cut at the first batch that is not whole. If
// records before the recovery point are missing, Defects has a LostEnd. Only an unfinished write
// is dropped; all other bytes that leave the log are kept, see Options.SetAside.
//
// Damaged batches before the recovery point are reported and not served. They stay in the log,
// with all batches after them. Sealed segments whose files were removed or shortened become holes.
func Open(o Options) (*Log, error) {
	policyUnknown := o.Config == nil
	if policyUnknown {
		// These settings remove the least: a compacted log may have gaps, and a tiered log keeps its start and its older epochs.
		o.Config = new(DefaultConfig())
		o.Config.Compact, o.Config.Tiered = true, true
	}
	l := &Log{tp: o.TP, topicID: o.TopicID, env: o.Env, space: o.Space, epochs: &epochs.History{}}
	l.hooks = hooks{saveRecoveryPoint: o.SaveRecoveryPoint, beforeTruncate: o.BeforeTruncate, onFailure: o.OnFailure}
	l.dir.Dir = segment.Dir{FS: o.FS, Path: o.Dir}
	l.defects.log, l.producers.log = l, l
	l.config.Store(o.Config)
	l.logStart, l.start, l.end, l.recovered = o.LogStartOffset, o.LogStartOffset, o.LogStartOffset, o.LogStartOffset
	l.lastFlush = l.env.Clock()
	l.forgetSyncedBytes()
	l.drawJitter()
	names, err := o.FS.ReadDir(o.Dir)
	if errors.Is(err, fs.ErrNotExist) {
		l.onUse, l.dir.Owner, l.dir.wasSynced = o.OnUse, &l.defects, o.Config.Sync
		return l, nil
	}
	if err == nil {
		l.dir.exists = true
		op := opening{Options: &o, log: l, policyUnknown: policyUnknown,
			aside: &strayDir{l: l, newPath: o.SetAside, durableEnd: o.RecoveryPoint}}
		err = op.load(names)
		op.aside.report()
		if err == nil && (o.Synced || o.CleanShutdown && l.recovered == l.end) {
			l.assumeSynced()
		}
	}
	if err != nil {
		l.unloadAll()
		return nil, l.errf("open", err)
	}
	l.onUse, l.dir.Owner = o.OnUse, &l.defects
	return l, nil
}

// opening loads and recovers the files of a log, during Open. Nobody else has the log yet, so it takes no lock.
type opening struct {
	*Options
	log           *Log
	aside         *strayDir
	list          listed // set by loadSegments
	policyUnknown bool   // Config.Compact is only assumed

	hasInvalidMetadata bool // a power cut can leave zeros in partition.metadata
}

// checkOwner refuses a folder with the id of another topic. The metadata log is known by its name.
func (o *opening) checkOwner() (err error) {
	if o.TopicID.IsZero() || o.TP.Topic == ids.MetadataTopic {
		return nil
	}
	if o.OnDisk.IsZero() {
		o.OnDisk, err = ReadMetadata(o.FS, o.Dir)
	}
	if !o.OnDisk.IsZero() && o.OnDisk != o.TopicID {
		return fmt.Errorf("%w: %s belongs to the topic with the id %s", ErrFolderRefused, o.Dir, o.OnDisk)
	}
	return err
}

func (o *opening) load(names []vfs.Entry) error {
	l := o.log
	if err := o.checkOwner(); err != nil {
		return err
	}
	names, err := l.dir.finishSwaps(names, o.aside)
	if err != nil {
		return err
	}
	logs, err := o.sortNames(names)
	if err != nil {
		return err
	}
	if logs, err = l.dir.dropBeforeSnapshot(logs, o.SnapshotEnd); err != nil {
		return err
	}
	epochsValid, err := o.loadEpochs(len(logs) > 0 && (o.CleanShutdown || o.RecoveryPoint > logs[0]))
	if err != nil {
		return err
	}
	now := l.env.Clock()
	for _, base := range logs {
		l.segs = append(l.segs, segment.Existing(&l.dir.Dir, base, now))
	}
	if err := o.loadSegments(names); err != nil {
		return err
	}
	if err := o.completeEpochs(epochsValid); err != nil {
		return err
	}
	if err := o.finishRefills(); err != nil {
		return err
	}
	if err := o.adoptList(o.list); err != nil {
		return err
	}
	if err := l.producers.dropSnapshots(func(off ids.Offset) bool { return off > l.end }); err != nil {
		return err
	}
	return o.restoreFiles(names)
}

// completeEpochs makes the history of leader epochs cover the log. `valid` is the result of loadEpochs.
func (o *opening) completeEpochs(valid bool) (err error) {
	l := o.log
	if !valid {
		if l.epochs, err = l.readEpochs(); err != nil {
			return err
		}
	}
	found := l.epochs
	l.epochs = withEpochsOfHoles(found, l.defects.holes(), o.list.allEpochs())
	if !valid || l.epochs != found {
		l.epochsDirty, l.untouched = true, false // the next flush writes the file
		l.markInUse()
	}
	changed := l.epochs.TruncateEnd(l.end)
	if l.epochs.TruncateStart(l.logStart) || changed {
		l.epochsDirty = true
	}
	return nil
}

// loadSegments finds the start and the end of the log, and the records that it lacks.
func (o *opening) loadSegments(names []vfs.Entry) (err error) {
	l := o.log
	var list listed
	expectedEnd := max(o.RecoveryPoint, o.SyncedEnd)
	if hasName(names, SegmentListFile) || hasName(names, privatefile.SegmentListV1) {
		if list, err = readList(&l.dir.Dir); err != nil {
			return err
		}
	}
	if list.isVersion1 {
		l.ensureList().hasVersion1 = true
	}
	if len(list.sealed) == 0 {
		list.sealed = o.removedStart()
	}
	for _, s := range l.segs {
		s.Aborts = list.aborts[s.Base]
		if newest, ok := list.newest[s.Base]; ok && newest.size == sizeOf(s) {
			s.SetDistantMax(newest.offset)
		}
		if arrival, ok := list.arrivals[s.Base]; ok && arrival.size == sizeOf(s) {
			s.StoreArrival(arrival.ms)
		}
		if hasName(names, segment.FileName(s.Base, segment.TxnSuffix)) {
			s.ExpectAborts()
		}
	}
	if n := len(list.sealed); n > 0 && (len(l.segs) == 0 || l.segs.active().Base < list.sealed[n-1].next) {
		expectedEnd = max(expectedEnd, o.HighWatermark) // the last segment is gone, and the recovery point may be a minute old
	}
	if err := o.markMissing(withLostEntry(list.sealed, l.segs, o.Options)); err != nil {
		return err
	}
	o.findRefilled(list.sealed)
	if !o.CleanShutdown {
		o.assumeUnsynced()
	}
	if len(l.segs) > 0 {
		l.start = max(l.start, l.segs[0].Base)
		l.end = l.start
		if !o.Config.Tiered {
			l.logStart = l.start
		}
		if o.CleanShutdown {
			err = o.findEnd(o.RecoveryPoint)
		} else {
			err = o.recover(o.RecoveryPoint)
		}
		if err != nil {
			return err
		}
	}
	if l.end < o.LogStartOffset {
		// The log ends before its start offset. A crash has removed its end, or the checkpoint belongs to other files.
		o.aside.onlyDeleted = o.crashExplainsStart()
		if err := o.dropSegmentsFrom(0, o.LogStartOffset, o.LogStartOffset); err != nil {
			return err
		}
	}
	o.reportLost(expectedEnd)
	l.defects.forgetHoles()
	o.list = list
	return nil
}

// hasName reports whether the entries of a directory, which are sorted, contain a name.
func hasName(names []vfs.Entry, name string) bool {
	_, found := slices.BinarySearchFunc(names, name, func(e vfs.Entry, name string) int { return strings.Compare(e.Name, name) })
	return found
}

// restoreFiles writes the files again that an operator may have removed, and whose absence would mislead. Only segments with
// aborted transactions have a transaction index, so it counts as lost if the list names it, or if the offset index is missing too.
func (o *opening) restoreFiles(names []vfs.Entry) error {
	l := o.log
	clean := o.CleanShutdown
	var bare []*segment.Segment
	for _, s := range l.segs {
		has := func(suffix string) bool { return hasName(names, segment.FileName(s.Base, suffix)) }
		saved := clean || s != l.segs.active()
		mayHaveAborts := s.Aborts > 0 && !s.Recovered || !has(segment.IndexSuffix)
		if saved && mayHaveAborts && !has(segment.TxnSuffix) && sizeOf(s) > 0 {
			s.ExpectMarkers()
			bare = append(bare, s)
		}
	}
	if len(bare) > 0 {
		l.markInUse() // Tick saves the rebuilt offset indexes
		// After these errors the first reader of the transactions tries again.
		err := l.producers.rebuildTxns(segment.ErrNoTxnIndex, bare...)
		if err != nil && !indexMayBeWrong(err) && l.space.asShortage(err) == nil {
			return err
		}
	}
	lacksID := o.hasInvalidMetadata || clean && !hasName(names, MetadataFile)
	if len(l.segs) > 0 && lacksID { // Apache Kafka would take the folder for a stray
		if err := l.dir.create(l.topicID); err != nil && l.space.asShortage(err) == nil {
			return err
		}
	}
	return nil
}

// assumeUnsynced marks the directory entries and the transaction indexes as not synced. The next flush
// then syncs them. After a kill or a copy the files can be read but may not be durable.
func (o *opening) assumeUnsynced() {
	o.log.txnsDirty = true
	o.log.dir.fileCount++
	o.log.markInUse()
}

// reportLost logs that the log ends before an offset that it had durably reached.
func (o *opening) reportLost(point ids.Offset) {
	l := o.log
	if l.end >= point {
		return
	}
	l.defects.list.Put(defects.Defect{Kind: defects.LostEnd, From: l.end, To: point, Certain: true})
	l.warn("records that were flushed are missing; new records get their offsets", fmt.Errorf(
		"the log ends at offset %d, its checkpoint says %d: files were removed, an older copy of them was restored, or the disk lost their end", l.end, point))
}

// sortNames removes leftover files and returns the base offsets of the segments.
func (o *opening) sortNames(names []vfs.Entry) (logs []ids.Offset, err error) {
	l := o.log
	have := map[string]bool{}
	for _, e := range names {
		base, suffix, ok := splitName(e.Name)
		switch {
		case e.Name == MetadataFile:
			if !o.OnDisk.IsZero() {
				l.dir.idKnown = o.OnDisk == l.topicID
				continue
			}
			id, err := ReadMetadata(l.dir.FS, l.dir.Path)
			if err != nil {
				return nil, err
			}
			if l.topicID.IsZero() {
				l.topicID = id
			}
			l.dir.idKnown, o.hasInvalidMetadata = id == l.topicID, id.IsZero()
		case e.Name == truncationMark:
			l.truncationUnsynced = true
		case parseToken(e.Name) != 0 && o.Config.Sync:
			// Otherwise the token is removed. An undelete relies on that: the journal may still have entries of the log.
			l.token, l.dir.wasSynced = parseToken(e.Name), true
		case !ok:
		case suffix == segment.LogSuffix:
			logs = append(logs, base)
			have[e.Name] = true
		case suffix == segment.SnapshotSuffix:
			l.producers.snapshots = append(l.producers.snapshots, base)
		}
	}
	for _, e := range names {
		base, suffix, ok := splitName(e.Name)
		orphan := ok && suffix != segment.LogSuffix && suffix != segment.SnapshotSuffix && !have[segment.FileName(base, segment.LogSuffix)]
		isCurrentV1 := e.Name == privatefile.SegmentListV1 && !hasName(names, SegmentListFile)
		isToken := l.token != 0 && parseToken(e.Name) == l.token
		isOwn := e.Name == SegmentListFile || isCurrentV1 || e.Name == truncationMark || isToken
		if orphan || strings.HasSuffix(e.Name, segment.DeletedSuffix) && !isOwn {
			why := deletion.Marked
			if orphan {
				why = deletion.NoRecords
			}
			err := deletion.Remove(l.dir.FS, l.dir.Path+"/"+e.Name, why)
			mayStay := !orphan && errors.Is(err, vfs.ErrBusy)
			if err != nil && !mayStay {
				return nil, err
			}
		}
	}
	return logs, nil
}

// dropBeforeSnapshot removes the segments whose records are all in a metadata snapshot. The parameter
// covered is the end offset of the snapshot. If a power cut interrupted an earlier deletion, there may
// be a gap between these segments. Recovery would remove all segments after the gap, so
// dropBeforeSnapshot must run first.
func (d *folder) dropBeforeSnapshot(logs []ids.Offset, covered ids.Offset) ([]ids.Offset, error) {
	for len(logs) > 1 && logs[1] <= covered {
		if err := segment.Remove(&d.Dir, logs[0], "", deletion.Copied); err != nil {
			return logs, err
		}
		logs = logs[1:]
	}
	return logs, nil
}

// splitName splits the name of a segment or snapshot file. `ok` is false for other names.
func splitName(name string) (base ids.Offset, suffix string, ok bool) {
	if len(name) < 21 || name[20] != '.' {
		return 0, "", false
	}
	n, err := strconv.ParseInt(name[:20], 10, 64)
	if err != nil || n < 0 {
		return 0, "", false
	}
	suffix = name[20:]
	ok = suffix == segment.SnapshotSuffix || slices.Contains(segment.Suffixes[:], suffix)
	return ids.Offset(n), suffix, ok
}

// loadEpochs reads leader-epoch-checkpoint. It returns false if the file is invalid, or is expected but missing. The history is then
// empty, and the caller must call readEpochs when the end of the log is known. The recovery point remains
// valid: flushed records must not count as the end of the log that a crash may have damaged.
func (o *opening) loadEpochs(expected bool) (valid bool, err error) {
	l := o.log
	b, err := vfs.ReadFile(l.dir.FS, l.dir.Path+"/"+epochs.FileName, 64<<20)
	if errors.Is(err, fs.ErrNotExist) {
		return !expected, nil
	}
	if err != nil {
		return false, err
	}
	h, err := epochs.Parse(b)
	if err != nil {
		if len(b) > 0 { // Kafka leaves an empty file on a follower that has no records
			l.warn("leader-epoch-checkpoint is invalid and is rebuilt from the log", err)
		}
		return false, nil
	}
	l.epochs = h
	return true, nil
}

// findEnd finds the end of a log after a clean shutdown. If the end differs from the recovery point,
// the files were replaced after the shutdown, for example by an older copy. In this case the last
// segment is recovered as after a crash.
func (o *opening) findEnd(checkpoint ids.Offset) error {
	l := o.log
	last := l.segs.active()
	end, err := last.FindEnd(l.Config().IndexIntervalBytes)
	if err != nil && !errors.Is(err, segment.ErrCorrupt) {
		return err
	}
	if err != nil { // all batches were flushed, so a batch that fails is damaged, and the batches after it are kept
		o.assumeUnsynced()
		return o.recover(max(last.Base, checkpoint))
	}
	if checkpoint > last.Base && end != checkpoint {
		o.assumeUnsynced()
		return o.recover(last.Base)
	}
	l.end, l.recovered, l.untouched = end, end, true
	return nil
}

// recover checks everything after the recovery point.
func (o *opening) recover(point ids.Offset) error {
	l := o.log
	first := max(l.segs.floor(point), 0)
	// Snapshots after the recovery point may not be durable. They are rebuilt from the batches, together
	// with the transaction indexes. That is not possible across missing records.
	kept := max(point, l.segs[first].Base)
	for _, s := range l.segs {
		if m := l.defects.holeIn(s); m != nil && m.Certain {
			kept = max(kept, m.To)
		}
	}
	if err := l.producers.dropSnapshots(func(off ids.Offset) bool { return off > kept }); err != nil {
		return err
	}
	// The epoch checkpoint may have an epoch in which this replica was the leader but wrote no records.
	// The records at and after the start offset of this epoch may come from another leader. So the epochs
	// after the recovery point are rebuilt from the batches only.
	if l.epochs.TruncateEnd(o.savedEpochsEnd(point)) {
		l.epochsDirty = true
	}
	known := *l.epochs
	end := l.segs[first].Base
	for i := first; i < len(l.segs); i++ {
		s := l.segs[i]
		if s.Base > end && o.policyUnknown {
			return ErrPolicyNeeded
		}
		continues := s.Base == end || s.Base > end && l.Config().Compact
		if i > first && !continues {
			cause := &segment.CorruptError{Path: s.Path(), Reason: "the log ends at offset " + strconv.FormatInt(int64(end), 10)}
			l.warn("segments after a gap were taken out of the log", cause)
			return o.dropSegmentsFrom(i, end, point)
		}
		next := ids.Offset(0)
		if i+1 < len(l.segs) {
			next = l.segs[i+1].Base
		}
		r, err := s.Recover(segment.RecoverOptions{
			Interval: l.Config().IndexIntervalBytes, FlushedEnd: point, Last: i+1 == len(l.segs), NextBase: next,
			Epoch: o.epochBefore(s.Base), Epochs: known,
			Keep: o.aside.tailKeeper(s.Base), DurableEnd: o.aside.durableEnd, Gapless: !l.Config().Compact,
			OnBatch: func(h *segment.Header) error {
				o.recoveredBatch(h, &known, point)
				return nil
			},
		})
		if err != nil {
			return err
		}
		for _, d := range r.Damaged {
			l.defects.addDamage(s, d)
		}
		s.Recovered = true
		end = max(r.Next, s.Base)
		if m := l.defects.holeIn(s); m != nil && m.Certain { // no crash has cut this segment, so the later ones continue the log
			m.From, end = min(m.From, end), m.To
			l.defects.list.Put(*m)
		} else if r.Cause != nil {
			l.warn("the end of the log is not whole and was removed", r.Cause)
			s.Unload()
			return o.dropSegmentsFrom(i+1, end, point)
		}
		s.Unload() // a node may open thousands of logs when it starts, but use only a few of them
	}
	return o.dropSegmentsFrom(len(l.segs), end, point)
}

// savedEpochsEnd returns the offset before which a recovery keeps the saved epochs. The checkpoint may be older than the flush of
// segments that are now deleted or missing. No batches show their epochs, by which their copies in remote storage are recognized.
func (o *opening) savedEpochsEnd(point ids.Offset) ids.Offset {
	l := o.log
	if l.logStart < l.start {
		point = max(point, l.start)
	}
	for _, m := range l.defects.holes() {
		if m.Flushed {
			point = max(point, m.To)
		}
	}
	return point
}

func (o *opening) epochBefore(off ids.Offset) ids.LeaderEpoch {
	e, ok := o.log.epochs.ForOffset(off - 1)
	if !ok {
		return ids.NoEpoch
	}
	return e
}

// recoveredBatch records what the saved files may lack of a batch. `known` has the epochs before the recovery point.
func (o *opening) recoveredBatch(h *segment.Header, known *epochs.History, point ids.Offset) {
	unflushed := h.Next() > point
	if _, ok := known.ForOffset(h.Last); !ok || unflushed {
		o.recoveredEpoch(h)
	}
	if unflushed && h.Control() && h.Transactional() {
		o.log.recoveredMarkers = true
	}
}

// recoveredEpoch adds a recovered batch's epoch to the history.
func (o *opening) recoveredEpoch(h *segment.Header) {
	if last, ok := o.log.epochs.Latest(); h.Epoch >= 0 && (!ok || h.Epoch > last.Epoch) {
		o.log.epochs.Assign(h.Epoch, h.Base)
		o.log.epochsDirty = true
	}
}

// dropSegmentsFrom sets the segments from index i on aside, and sets the end offset. The batches that
// recovery has read may be in the page cache only, so the recovery point is not raised.
func (o *opening) dropSegmentsFrom(i int, end, point ids.Offset) error {
	l := o.log
	if i > 0 {
		if m := l.defects.holeIn(l.segs[i-1]); m != nil { // the log must not end with missing records: new ones would hide the gap
			end = min(end, m.From)
		}
	}
	if i < len(l.segs) && l.tp.Topic != ids.MetadataTopic {
		l.ensureList()
		if err := l.unlist(l.segs[max(i-1, 0)].Base, math.MaxInt64).write(); err != nil {
			return err
		}
	}
	for _, s := range l.segs[i:] {
		s.Unload()
		if err := o.aside.take(s.Base, "", deletion.Unfinished); err != nil {
			return err
		}
	}
	removed := i < len(l.segs)
	l.segs = l.segs[:i:i]
	l.end = end
	l.recovered = max(l.start, min(point, end))
	if removed {
		return l.dir.FS.SyncDir(l.dir.Path)
	}
	return nil
}

func (l *Log) unloadAll() {
	for _, s := range l.segs {
		s.Unload()
	}
	l.hints, l.one = nil, nil
}
