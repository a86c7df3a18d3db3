package vfs

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/windows"
)

func systemFS() FS { return KeepMovable(osFS{}) }

// maxPlainPath is MAX_PATH without the room that a folder must leave for a short file name.
const maxPlainPath = 260 - 12

// SystemPath returns the form of a path for package os. A path that is long or contains the name of a device gets the
// prefix \\?\, with which Windows passes it to the file system as it is.
func SystemPath(name string) string {
	inside, err := filepath.Abs(name + `\_`) // Abs would turn a reserved last element into a device
	if err != nil || name == "" || strings.HasPrefix(inside, `\\?\`) || strings.HasPrefix(inside, `\\.\`) {
		return name
	}
	abs := filepath.Dir(inside)
	if len(abs) < maxPlainPath && !slices.ContainsFunc(strings.Split(abs, `\`), isDeviceName) {
		return name
	}
	if share, ok := strings.CutPrefix(abs, `\\`); ok {
		return `\\?\UNC\` + share
	}
	return `\\?\` + abs
}

// portable adds the errors of this package to those of Windows.
func portable(err error) error {
	switch code, _ := errors.AsType[windows.Errno](err); code {
	case windows.ERROR_DISK_FULL, windows.ERROR_HANDLE_DISK_FULL, windows.ERROR_DISK_QUOTA_EXCEEDED:
		return withCause(err, ErrNoSpace)
	case windows.ERROR_SHARING_VIOLATION, windows.ERROR_LOCK_VIOLATION, windows.ERROR_DELETE_PENDING,
		windows.ERROR_USER_MAPPED_FILE: // gregor maps no file here, but a scanner's mapping prevents a truncation
		return withCause(err, ErrBusy)
	}
	return err
}

// nameError is portable for a rename or removal. Windows denies the access if the target or a file in the folder is open.
func nameError(err error) error {
	if !errors.Is(err, windows.ERROR_ACCESS_DENIED) {
		return portable(err)
	}
	if rename, ok := err.(*os.LinkError); ok {
		if target, missing := os.Stat(rename.New); missing == nil && target.IsDir() {
			return withCause(err, os.ErrExist)
		}
	}
	return withCause(err, ErrBusy)
}

// openFile is like os.OpenFile, but the open file can be renamed and removed.
func openFile(name string, flag int, _ os.FileMode) (*os.File, error) {
	var access, disposition uint32 = windows.GENERIC_READ, windows.OPEN_EXISTING
	if flag&(os.O_RDWR|os.O_WRONLY|os.O_CREATE) != 0 {
		access |= windows.GENERIC_WRITE
	}
	switch {
	case flag&os.O_CREATE == 0:
	case flag&os.O_EXCL != 0:
		disposition = windows.CREATE_NEW
	default:
		disposition = windows.OPEN_ALWAYS
	}
	f, err := createFile(name, access, disposition, windows.FILE_ATTRIBUTE_NORMAL)
	if err != nil || flag&os.O_TRUNC == 0 {
		return f, err
	}
	if err := f.Truncate(0); err != nil {
		f.Close()
		return nil, portable(err)
	}
	return f, nil
}

// OpenForAppend opens or creates a file with the permissions of its folder, which can be renamed while it is open.
func OpenForAppend(name string) (*os.File, error) {
	const access = windows.GENERIC_READ | windows.FILE_GENERIC_WRITE&^windows.FILE_WRITE_DATA
	return createFile(name, access, windows.OPEN_ALWAYS, windows.FILE_ATTRIBUTE_NORMAL)
}

func createFile(name string, access, disposition, attributes uint32) (*os.File, error) {
	const shareAll = windows.FILE_SHARE_READ | windows.FILE_SHARE_WRITE | windows.FILE_SHARE_DELETE
	var h windows.Handle
	p, err := windows.UTF16PtrFromString(SystemPath(name))
	if err == nil {
		h, err = windows.CreateFile(p, access, shareAll, nil, disposition, attributes, 0)
	}
	if err != nil {
		return nil, portable(&os.PathError{Op: "open", Path: name, Err: err})
	}
	return os.NewFile(uintptr(h), name), nil
}

func lockFile(f *os.File) error {
	err := windows.LockFileEx(windows.Handle(f.Fd()), windows.LOCKFILE_EXCLUSIVE_LOCK|windows.LOCKFILE_FAIL_IMMEDIATELY, 0, 1, 0, &windows.Overlapped{})
	if err == windows.ERROR_LOCK_VIOLATION {
		return ErrLocked
	}
	return err
}

// unlockFile releases the lock at once. After a close alone, Windows may take its time.
func unlockFile(f *os.File) {
	_ = windows.UnlockFileEx(windows.Handle(f.Fd()), 0, 1, 0, &windows.Overlapped{})
}

func fallocate(*os.File, int64) error { return nil }

// syncDir flushes a directory where that is possible. Windows does not promise it, and shares refuse it with various
// errors. NTFS then still has the changes in its journal, in their order.
func syncDir(name string) error {
	d, err := createFile(name, windows.GENERIC_WRITE, windows.OPEN_EXISTING, windows.FILE_FLAG_BACKUP_SEMANTICS)
	if err != nil {
		_, err = os.Stat(SystemPath(name))
		return err
	}
	defer d.Close()
	if err := d.Sync(); errors.Is(err, windows.ERROR_IO_DEVICE) || errors.Is(err, windows.ERROR_CRC) {
		return err
	}
	return nil
}

func space(name string) (free, total int64, err error) {
	p, err := windows.UTF16PtrFromString(SystemPath(name) + separator) // a share needs the separator
	if err != nil {
		return 0, 0, err
	}
	var avail, all, ignored uint64
	if err := windows.GetDiskFreeSpaceEx(p, &avail, &all, &ignored); err != nil {
		return 0, 0, &os.PathError{Op: "space", Path: name, Err: err}
	}
	return int64(avail), int64(all), nil
}

// forget does nothing: the system has no such call.
func forget(*os.File, int64, int64) error { return nil }

// startWriteback does nothing: the system has no such call.
func startWriteback(*os.File, int64, int64) {}
