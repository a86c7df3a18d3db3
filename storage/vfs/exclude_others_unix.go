//go:build unix

package vfs

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// The permissions of users who are neither the owner nor in the group.
const (
	othersBits  = 0o007
	othersWrite = 0o002
)

// ExcludeOthers removes the access of other users to a directory, and so to all files below it. It reports whether it has
// changed a mode. The owner and the group keep their permissions.
//
// It changes only what this process's user owns. A directory of another user keeps its mode, and so does one that everybody
// may write, such as a volume for any uid. Its entries lose the access instead.
func ExcludeOthers(dir string) (changed bool, _ error) {
	info, err := os.Stat(dir)
	if err != nil || info.Mode()&othersBits == 0 {
		return false, err
	}
	if isOwn(info) && info.Mode()&othersWrite == 0 {
		err = os.Chmod(dir, info.Mode()&^othersBits)
		return err == nil, err
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return false, err
	}
	for _, entry := range entries {
		info, err := entry.Info()
		if err == nil && isOwn(info) && info.Mode()&othersBits != 0 && info.Mode()&fs.ModeSymlink == 0 {
			err = os.Chmod(filepath.Join(dir, entry.Name()), info.Mode()&^othersBits)
			changed = changed || err == nil
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return changed, err
		}
	}
	return changed, nil
}

func isOwn(info fs.FileInfo) bool { return int(info.Sys().(*syscall.Stat_t).Uid) == os.Geteuid() }
