package partlog

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/deletion"
	"github.com/gregorbroker/gregor/storage/privatefile"
	"github.com/gregorbroker/gregor/storage/segment"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// Token identifies the contents of a log's folder for the journal, whose entries apply only while the folder has their
// token. It is stored as the name of an empty file. 0 means none.
type Token uint64

func (t Token) fileName() string {
	return fmt.Sprintf("%s%016x%s", privatefile.JournalTokenPrefix, uint64(t), segment.DeletedSuffix)
}

// parseToken returns 0 for the name of any other file.
func parseToken(name string) Token {
	digits, hasPrefix := strings.CutPrefix(name, privatefile.JournalTokenPrefix)
	if !hasPrefix {
		return 0
	}
	n, _ := strconv.ParseUint(strings.TrimSuffix(digits, segment.DeletedSuffix), 16, 64) // the name is compared below
	if Token(n).fileName() != name {
		return 0
	}
	return Token(n)
}

// Inventory returns the token of a partition's folder, and the base offsets of its segments. Of several tokens, as after one
// folder was copied over another, the last one counts.
func Inventory(names []vfs.Entry) (token Token, segments []ids.Offset) {
	for _, e := range names {
		if base, suffix, ok := splitName(e.Name); ok && suffix == segment.LogSuffix {
			segments = append(segments, base)
		} else if t := parseToken(e.Name); t != 0 {
			token = t
		}
	}
	return token, segments
}

// ensureToken gives the folder a token, without a sync. It replaces one that an operator has removed because of its suffix.
// A log without a token, as on a full disk, syncs its own segment. Callers hold wmu and mu.
func (l *Log) ensureToken() {
	if l.token != 0 {
		if _, err := l.dir.FS.Stat(l.dir.Path + "/" + l.token.fileName()); !errors.Is(err, fs.ErrNotExist) {
			return
		}
		l.token = 0
	}
	if l.env.Random == nil {
		return
	}
	token := Token(1 + l.env.Random(1<<62))
	if writeFile(l.dir.FS, l.dir.Path+"/"+token.fileName(), nil, false) == nil {
		l.token, l.syncedBytes = token, unknownBytes
	}
}

// replaceToken makes the journal's entries of this log obsolete, once the folder is synced. The active segment must be
// durable. Callers hold wmu and mu.
func (l *Log) replaceToken() error {
	if l.token == 0 {
		return nil
	}
	old, next := l.dir.Path+"/"+l.token.fileName(), l.token+1
	err := l.dir.FS.Rename(old, l.dir.Path+"/"+next.fileName())
	if err != nil { // a full disk must not prevent a truncation
		err, next = deletion.Remove(l.dir.FS, old, deletion.NoRecords), 0
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	l.token = next
	return nil
}

// WasSynced reports whether Config.Sync applied when the log was last written before Open, and applied at Open. A folder shows
// that by its token.
func (l *Log) WasSynced() bool { return l.dir.wasSynced }

// dropToken durably removes the token of a log whose Config.Sync was turned off.
func (l *Log) dropToken() error {
	if l.Config().Sync {
		return nil
	}
	l.mu.Lock()
	hasToken := l.token != 0
	l.mu.Unlock()
	if !hasToken {
		return nil
	}
	if err := l.syncBatches(true); err != nil { // the journal's entries apply only with the token
		return err
	}
	l.wmu.Lock()
	defer l.wmu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.usable() != nil || l.Config().Sync || l.truncationUnsynced {
		return nil
	}
	dir := l.dir.Path
	err := deletion.Remove(l.dir.FS, dir+"/"+l.token.fileName(), deletion.NoRecords)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	l.token = 0
	l.mu.Unlock()
	defer l.mu.Lock()
	return l.dir.FS.SyncDir(dir)
}

// KeepAside durably writes batches that belong at a place of a segment to a stray folder, which it creates if necessary.
func KeepAside(fsys vfs.FS, stray string, from Place, batches []byte) error {
	err := fsys.MkdirAll(stray)
	if err == nil {
		err = errors.Join(writeFile(fsys, stray+cutName(from.Segment, from.Position), batches, true),
			writeFile(fsys, stray+"/"+MetadataFile, EncodeMetadata(from.TopicID), true))
	}
	if err != nil {
		return err
	}
	return errors.Join(fsys.SyncDir(stray), fsys.SyncDir(filepath.Dir(stray)))
}

// IsTruncating reports whether a partition's folder shows that a crash has interrupted a truncation.
func IsTruncating(fsys vfs.FS, folder string) bool {
	_, err := fsys.Stat(folder + "/" + truncationMark)
	return err == nil
}
