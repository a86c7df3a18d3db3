package logdir

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/gregorbroker/gregor/internal/bubble"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/logdir/retired"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/privatefile"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// WaitingFile has one line for each replica that waits in a log directory. It is durable before the folder gets its new name,
// and replaces the partition's entries in the checkpoints, which pass to the next topic of the same name.
const WaitingFile = privatefile.DeletedReplicas

// noFolder is the token of a replica that never had a record.
const noFolder = "-"

// The numbers of fields in a line of an older release, and of this one.
const oldFields, allFields = 11, 13

// waitingLine is a line of WaitingFile.
type waitingLine struct {
	key                            ids.TopicIDPartition
	token                          string // the 32 hex digits in the folder's name
	deletedAt, closedAt            int64  // ms
	start, flushed, watermark, end ids.Offset
	// certain is set if `end` covers all that the replica has acknowledged. After a crash it is only a lower bound.
	certain bool
	newer   bool // see retired.Decision
	// described is guarded by Waiting.mu; see retired.Waiting. The lines of older releases do not have it.
	described ids.OffsetAndEpoch
}

// waitingDir is the part of Waiting that belongs to one log directory.
type waitingDir struct {
	unsaved    atomic.Bool   // WaitingFile is out of date
	hasFolders atomic.Bool   // at the latest save
	bytes      atomic.Int64  // the sum of waitingLog.bytes
	replaced   []*waitingLog // given up, and not yet in the trash; guarded by Waiting.mu
	reclaimMu  bubble.Mutex
}

// save writes WaitingFile, with replicas that are about to be added. The caller holds d.retired.finishMu. A full disk is no error,
// because deletions must remain possible there; the next Tick tries again.
func (w *Waiting) save(d *Dir, more []*waitingLog) error {
	d.retired.waiting.unsaved.Store(false)
	var b []byte
	list := append(w.in(d), more...)
	for _, l := range list {
		described := w.factsOf(l).Described
		b = fmt.Appendln(b, l.key.Topic, l.key.Partition, l.token, l.deletedAt, l.closedAt,
			int64(l.start), int64(l.flushed), int64(l.watermark), int64(l.end), l.certain, l.newer,
			int64(described.Offset), int32(described.Epoch))
	}
	d.retired.waiting.hasFolders.Store(slices.ContainsFunc(list, func(l *waitingLog) bool { return l.path != "" }))
	err := partlog.ReplaceFile(d.fs, d.Path+"/"+WaitingFile, b)
	if shortage(err) {
		d.retired.waiting.unsaved.Store(true)
		return nil
	}
	return err
}

// parseWaitingFile returns the valid lines, and reports whether all are valid.
func parseWaitingFile(text []byte) (lines []waitingLine, complete bool) {
	complete = true
	for line := range strings.Lines(string(text)) {
		var l waitingLine
		var topic string
		fields, _ := fmt.Sscan(line, &topic, &l.key.Partition, &l.token, &l.deletedAt, &l.closedAt,
			&l.start, &l.flushed, &l.watermark, &l.end, &l.certain, &l.newer, &l.described.Offset, &l.described.Epoch)
		id, invalid := ids.ParseUUID(topic)
		if fields != oldFields && fields != allFields || invalid != nil {
			complete = false
			continue
		}
		l.key.Topic = ids.TopicID(id)
		lines = append(lines, l)
	}
	return lines, complete
}

// load takes the waiting folders out of the trash and the strays of a directory that is being opened.
func (w *Waiting) load(d *Dir) error {
	text, err := vfs.ReadFile(d.fs, d.Path+"/"+WaitingFile, 1<<30)
	lines, complete := parseWaitingFile(text)
	if errors.Is(err, fs.ErrNotExist) {
		err, complete = nil, false
	}
	byToken := map[string]*waitingLog{}
	for _, line := range lines {
		l := &waitingLog{dir: d, waitingLine: line}
		byToken[l.token] = l
		if l.token == noFolder {
			w.add(l)
		}
	}
	take := func(l *waitingLog, path string) {
		l.path = path
		if l.newer && strings.HasSuffix(path, retired.DeleteSuffix) { // as an older release has named it
			l.path = retired.Renamed(path, l.token, retired.StraySuffix)
			err = errors.Join(err, d.fs.Rename(path, l.path))
		}
		w.add(l)
		d.retired.waiting.hasFolders.Store(true)
	}
	var deleted []trash
	for _, t := range d.retired.trash {
		if l := byToken[retired.TokenOf(t.path)]; l != nil {
			take(l, t.path)
		} else if w.adoptUnlisted(d, t.path, complete) == retired.Delete {
			deleted = append(deleted, t)
		}
	}
	var strays []string
	for _, path := range d.retired.strays.unmeasured {
		// The operator may have renamed a folder that is not newer, to keep it.
		if l := byToken[retired.TokenOf(path)]; l != nil && l.newer {
			take(l, path)
		} else {
			strays = append(strays, path)
		}
	}
	d.retired.trash, d.retired.strays.unmeasured = deleted, strays
	return err
}

// adoptUnlisted returns the fate of a folder in the trash that has no line in WaitingFile, and takes it over unless that
// is retired.Delete.
func (w *Waiting) adoptUnlisted(d *Dir, path string, listComplete bool) retired.Fate {
	topic := sync.OnceValue(func() ids.TopicID {
		id, err := partlog.ReadMetadata(d.fs, path)
		if err != nil {
			return ids.TopicID{}
		}
		return id
	})
	token := retired.TokenOf(path)
	fate := retired.Unlisted(path, topic, listComplete)
	switch fate {
	case retired.Keep:
		stray := retired.Renamed(path, token, retired.StraySuffix)
		if err := d.fs.Rename(path, stray); err == nil {
			d.retired.strays.add(stray)
		}
	case retired.Wait:
		tp, _, _ := retired.ParseName(path[len(d.Path)+1:])
		key := ids.TopicIDPartition{Topic: topic(), Partition: tp.Partition}
		w.add(&waitingLog{dir: d, path: path, waitingLine: waitingLine{key: key, token: token, closedAt: d.lastWrite(path)}})
		d.retired.waiting.hasFolders.Store(true)
		d.retired.waiting.unsaved.Store(true)
	}
	return fate
}

// lastWrite returns the time, in ms, at which a segment in a folder was last written, or 0 if that is unknown.
func (d *Dir) lastWrite(folder string) (ms int64) {
	entries, _ := d.fs.ReadDir(folder)
	for _, e := range entries {
		if info, err := d.fs.Stat(folder + "/" + e.Name); err == nil && strings.HasSuffix(e.Name, ".log") {
			ms = max(ms, info.ModTime.UnixMilli())
		}
	}
	return ms
}
