package audit

import (
	"context"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/internal/lazyregexp"
	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/storage/deletion"
	"github.com/gregorbroker/gregor/storage/vfs"
)

const retentionCheckInterval = 5 * time.Minute

// rotatedSuffix matches what logFile.moveAway adds to a name: the time and the number of the last entry.
var rotatedSuffix = lazyregexp.New(`^\.\d{8}T\d{6}Z-\d{12,}_*$`)

// rotatedFile is a file that the node itself has rotated.
type rotatedFile struct {
	path       string
	rotatedMs  int64
	last, size int64
}

// rotatedFiles returns the oldest file first. It leaves out the files that cannot be listed now.
func (a *Log) rotatedFiles() (files []rotatedFile) {
	target, err := filepath.EvalSymlinks(a.path)
	if err != nil {
		return nil
	}
	entries, _ := os.ReadDir(filepath.Dir(target))
	for _, e := range entries {
		suffix, found := strings.CutPrefix(e.Name(), filepath.Base(target))
		if !found || !rotatedSuffix.MatchString(suffix) {
			continue
		}
		stamp, number, _ := strings.Cut(strings.Trim(suffix, "._"), "-")
		at, badTime := time.Parse(rotatedLayout, stamp)
		last, badNumber := strconv.ParseInt(number, 10, 64)
		info, err := e.Info()
		if badTime == nil && badNumber == nil && err == nil {
			files = append(files, rotatedFile{target + suffix, at.UnixMilli(), last, info.Size()})
		}
	}
	return files
}

// ApplyRetention deletes and measures the rotated files periodically, until ctx ends.
func (a *Log) ApplyRetention(ctx context.Context, retentionMs int64, expiryTime func() int64) {
	for running := true; running; running = sleep.For(ctx, retentionCheckInterval) {
		files := a.rotatedFiles()
		if retentionMs >= 0 {
			files = a.deleteBefore(expiryTime()-retentionMs, files)
		}
		size := int64(0)
		for _, f := range files {
			size += f.size
		}
		a.rotatedBytes.Store(size)
	}
}

// deleteBefore returns the files that remain. It stops at the first file that must stay, so that the chain has no gap.
func (a *Log) deleteBefore(ms int64, files []rotatedFile) []rotatedFile {
	for i, f := range files {
		hasUnsent := a.Unsent() > 0 && f.last > a.sender.reached.Load()
		if f.rotatedMs >= ms || hasUnsent {
			return files[i:]
		}
		if err := deletion.Remove(vfs.OS, f.path, deletion.Requested); err != nil {
			a.log.Warn("Cannot delete an old file of the audit log", zap.Error(err))
			return files[i:]
		}
		a.log.Info("Retention has deleted a file of the audit log", zap.String("file", f.path), zap.Int64("last_entry", f.last))
	}
	return nil
}

// RotatedBytes returns the size of the rotated files at the last check of ApplyRetention.
func (a *Log) RotatedBytes() int64 { return a.rotatedBytes.Load() }
