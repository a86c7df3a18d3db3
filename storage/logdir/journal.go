package logdir

import (
	"cmp"
	"errors"
	"slices"
	"sync"

	"github.com/gregorbroker/gregor/internal/parallel"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/journal"
	"github.com/gregorbroker/gregor/storage/logdir/retired"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// parallelCheckpointSyncs leaves a disk room for the commits of its journal.
const parallelCheckpointSyncs = 4

// replayJournal completes the segments after a crash. `names` are the entries of the directory.
func (s *Set) replayJournal(d *Dir, names []vfs.Entry, watermarks Offsets) (err error) {
	strays := map[partlog.Place]string{}
	folders := sync.OnceValues(func() (map[ids.TopicIDPartition]bool, error) { return d.identifyFolders(names) })
	d.recovered, err = journal.Replay(journal.ReplayOptions{
		FS: d.fs, Dir: d.Path, Parallel: s.o.Parallel,
		// A folder that is deleted on purpose is first renamed, and stays until the checkpoints no longer name it.
		IsLost: func(tp ids.TopicPartition, id ids.TopicID) (bool, error) {
			if watermarks[tp] == 0 && d.recovery[tp] == 0 {
				return false, nil
			}
			exists, err := folders()
			return !exists[ids.TopicIDPartition{Topic: id, Partition: tp.Partition}], err
		},
		SetAside: func(entries []journal.Entry) error {
			key := entries[0].Key()
			if strays[key] == "" {
				strays[key] = d.newPath(key.TP, retired.StraySuffix)
				d.retired.strays.add(strays[key])
				s.warn(key.TP, "records of the journal were set aside, because the journal is damaged, the partition's directory "+
					"is missing, or another server has opened it after a crash: if no other replica has them, read them with "+
					"'gregor dump'; then delete the directory", errors.New(strays[key]))
			}
			for _, e := range entries {
				if err := partlog.KeepAside(d.fs, strays[key], e.Place, e.Data); err != nil {
					return err
				}
			}
			return nil
		},
		OnSynced: func(tp ids.TopicPartition) { d.replayed.Store(d.Path+"/"+tp.String(), nil) },
	})
	if d.clean { // another server has run here since the crash
		d.recovered = journal.Recovery{}
	}
	for _, damage := range d.recovered.Damage {
		s.warn(ids.TopicPartition{}, "the journal is damaged, so the latest records of some partitions may be "+
			"missing on this broker: check the disk, and write them again unless other replicas have them", damage)
	}
	return err
}

// identifyFolders returns the replicas that have a folder under any name.
func (d *Dir) identifyFolders(names []vfs.Entry) (map[ids.TopicIDPartition]bool, error) {
	exists := map[ids.TopicIDPartition]bool{}
	for _, e := range names {
		tp, _, ok := retired.ParseName(e.Name)
		if !ok || !e.IsDir {
			continue
		}
		id, err := partlog.ReadMetadata(d.fs, d.Path+"/"+e.Name)
		if err != nil {
			return nil, err
		}
		exists[ids.TopicIDPartition{Topic: id, Partition: tp.Partition}] = true
	}
	return exists, nil
}

// Survived returns the previous process of this broker, if it has crashed and all online directories have the records that
// it has synced. Otherwise the result is zero.
func (s *Set) Survived() (incarnation ids.UUID) {
	for i, d := range s.OnlineDirs() {
		if i > 0 && d.recovered.Survived != incarnation {
			return ids.UUID{}
		}
		incarnation = d.recovered.Survived
	}
	return incarnation
}

// JournalDamage describes the first damage that Open has found in the journal. It is "" if there was none.
func (d *Dir) JournalDamage() string {
	if len(d.recovered.Damage) == 0 {
		return ""
	}
	return d.recovered.Damage[0].Error()
}

// verifyJournal notices that somebody has removed or shortened the journal's files.
func (s *Set) verifyJournal(d *Dir) {
	if err := d.Journal.Verify(); err != nil {
		s.warn(ids.TopicPartition{}, "the journal is created again; no record is lost unless the machine fails meanwhile: "+
			"let no other program change the files of a log directory", err)
	}
}

// newJournal returns an empty journal. Its two files take at most half of the disk's reserve.
func (s *Set) newJournal(d *Dir, diskBytes int64) *journal.Journal {
	fileBytes := int64(journal.MaxFileBytes)
	if diskBytes > 0 {
		fileBytes = min(fileBytes, Reserve(diskBytes)/4)
	}
	return journal.New(journal.Options{
		FS: d.fs, Dir: d.Path, FileBytes: fileBytes, OnFailure: func(err error) { s.FailDir(d, err) },
		Incarnation: s.o.Incarnation,
		SyncLogs: func(logs []*partlog.Log) error {
			logs = slices.DeleteFunc(logs, func(l *partlog.Log) bool { return !l.IsJournaled() })
			return cmp.Or(d.syncLogs(logs, min(s.o.Parallel, parallelCheckpointSyncs)), d.Err())
		},
	})
}

// syncLogs makes the batches of logs durable in their own files. It changes the list.
func (d *Dir) syncLogs(logs []*partlog.Log, atOnce int) error {
	if len(logs) >= minTogether && d.fs.CanSyncAll(d.Path) {
		if err := d.fs.SyncAll(); err != nil {
			return err
		}
		logs = slices.DeleteFunc(logs, func(l *partlog.Log) bool { return d.fs.CanSyncAll(l.Dir()) }) // links remain
	}
	return syncEach(logs, atOnce)
}

func syncEach(logs []*partlog.Log, atOnce int) error {
	errs := make([]error, len(logs))
	parallel.For(atOnce, len(logs), func(i int) { errs[i] = logs[i].SyncSegments() })
	return errors.Join(errs...)
}

// syncLeaving syncs the logs whose folders are about to be renamed, because the journal applies only to a folder with its
// partition's name. The topic may be undeleted.
//
// A sync of the file system would also wait for the dirty pages of other programs. A new topic of the same name waits
// meanwhile, and with it all partitions of its fetchers. The next checkpoint would have synced these logs one by one too.
func (s *Set) syncLeaving(d *Dir, list []removal) error {
	var logs []*partlog.Log
	for _, r := range list {
		if r.log == nil {
			continue
		}
		if _, due := r.log.SyncDue(); due || r.log.IsJournaled() {
			logs = append(logs, r.log)
		}
	}
	return syncEach(logs, s.o.Parallel)
}

// isSynced reports whether what an earlier process has written to a folder is durable. After a crash, one sync of the file
// system replaces four for each partition.
func (d *Dir) isSynced(path string) (bool, error) {
	if !d.fs.CanSyncAll(path) {
		_, isReplayed := d.replayed.LoadAndDelete(path)
		return isReplayed, nil
	}
	err := d.fs.SyncAllOnce()
	return err == nil, err
}

// closeJournals must run before the logs are closed, because a checkpoint assumes that a closed log was synced.
func (s *Set) closeJournals() {
	for _, d := range s.dirs {
		d.Journal.Close()
	}
}

// CanSyncTogether reports whether SyncTogether can sync any log. It does no I/O.
func (d *Dir) CanSyncTogether() bool { return d.fs.HasVolume() }

// SyncTogether makes logs durable with one sync of the file system, and reports for each whether it has. The others must
// sync themselves.
func (d *Dir) SyncTogether(logs []*partlog.Log) (isSynced []bool) {
	shared := make([]*partlog.SharedSync, len(logs))
	for i, l := range logs {
		if d.fs.CanSyncAll(l.Dir()) {
			shared[i] = l.BeginSharedSync()
		}
	}
	err := d.fs.SyncAll()
	isSynced = make([]bool, len(logs))
	for i, s := range shared {
		isSynced[i] = s != nil && s.End(err) == nil
	}
	return isSynced
}
