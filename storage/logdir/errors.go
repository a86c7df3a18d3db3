package logdir

import (
	"errors"
	"io/fs"
	"os"
	"slices"
	"syscall"

	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/segment"
	"github.com/gregorbroker/gregor/storage/vfs"
)

var (
	// partitionErrors concern the files of one log, on a healthy disk.
	partitionErrors = []error{segment.ErrCorrupt, partlog.ErrClosed, partlog.ErrMissing, partlog.ErrPolicyNeeded, partlog.ErrFolderRefused}
	// shortages are a lack of space or of file descriptors.
	shortages = []error{syscall.ENOSPC, syscall.EDQUOT, syscall.EMFILE, syscall.ENFILE, partlog.ErrDiskFull}
)

func isAny(err error, targets ...error) bool {
	return slices.ContainsFunc(targets, func(target error) bool { return errors.Is(err, target) })
}

// ioFailure reports whether err must take the directory offline. A shortage, or a file that another program has open, does
// so only if it has stopped a log. A sync that fails with ENOSPC has lost data like one that fails with EIO, and only
// a restart repairs the log.
func ioFailure(err error) bool {
	isTemporary := shortage(err) || isAny(err, partlog.ErrFileUnavailable, vfs.ErrBusy)
	return !isAny(err, partitionErrors...) && (!isTemporary || errors.Is(err, partlog.ErrFailed))
}

// DiskError is ioFailure for an error that may come from elsewhere than a file system.
func DiskError(err error) bool {
	var p *fs.PathError
	var l *os.LinkError
	return (errors.As(err, &p) || errors.As(err, &l)) && ioFailure(err)
}

func shortage(err error) bool { return isAny(err, shortages...) }
