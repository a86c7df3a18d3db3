//go:build unix

package vfs

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

func systemFS() FS { return osFS{} }

// SystemPath returns the form of a path for package os. It differs only on Windows.
func SystemPath(name string) string { return name }

func portable(err error) error { return err }

// nameError recognizes ErrBusy in the error of a rename or removal. Its codes also mean a wrong owner, a security
// policy or a mount point. Those do not pass, so they must be reported at once.
func nameError(err error) error {
	if !errors.Is(err, syscall.EACCES) && !errors.Is(err, syscall.EBUSY) {
		return err
	}
	isOpen := false
	switch e := err.(type) {
	case *os.PathError:
		// NFS gives such a name to a removed file until it is closed.
		keptByNFS := errors.Is(err, syscall.EBUSY) && strings.HasPrefix(filepath.Base(e.Path), ".nfs")
		isRemoval := e.Op == "remove" || e.Op == "unlinkat"
		isOpen = isRemoval && (keptByNFS || mayBeHeld(e.Path))
	case *os.LinkError:
		isOpen = mayBeHeld(e.Old) && mayChange(filepath.Dir(e.New))
	}
	if isOpen {
		return withCause(err, ErrBusy)
	}
	return err
}

// mayBeHeld reports whether only an open file explains why a name cannot be changed. A folder of Windows keeps this
// rule in a container or on a share. The type of its mount varies, but unlike the disks of Linux it ignores case.
func mayBeHeld(name string) bool {
	dir := filepath.Dir(name)
	var own, parent unix.Stat_t
	isMountPoint := unix.Lstat(name, &own) == nil && unix.Stat(dir, &parent) == nil && own.Dev != parent.Dev
	return !isMountPoint && mayChange(dir) && entriesIgnoreCase(dir)
}

func mayChange(dir string) bool { return unix.Access(dir, unix.W_OK|unix.X_OK) == nil }

// entriesIgnoreCase is IgnoresCase for a directory of which no entry is known.
func entriesIgnoreCase(dir string) bool {
	entries, _ := os.ReadDir(dir) // without them, the caller reports the system's error
	for _, e := range entries {
		upper := strings.ToUpper(e.Name())
		if slices.ContainsFunc(entries, func(other os.DirEntry) bool { return other.Name() == upper }) {
			continue
		}
		if IgnoresCase(osFS{}, dir, e.Name()) {
			return true
		}
		if _, err := e.Info(); err == nil { // otherwise the entry has just been removed
			return false
		}
	}
	return false
}

// openFile is like os.OpenFile, but does not offer the file to Go's network poller. That takes five system calls, and
// fails for every file on a disk.
func openFile(name string, flag int, mode os.FileMode) (*os.File, error) {
	for {
		fd, err := syscall.Open(name, flag|syscall.O_CLOEXEC, uint32(mode))
		if err == nil {
			return os.NewFile(uintptr(fd), name), nil
		}
		if err != syscall.EINTR {
			return nil, &os.PathError{Op: "open", Path: name, Err: err}
		}
	}
}

func syncDir(name string) error {
	d, err := os.Open(name)
	if err != nil {
		return err
	}
	err = d.Sync()
	if cerr := d.Close(); err == nil {
		err = cerr
	}
	return err
}

// OpenForAppend opens or creates a file for its owner alone, which can be renamed while it is open.
func OpenForAppend(name string) (*os.File, error) {
	return os.OpenFile(name, os.O_RDWR|os.O_CREATE|os.O_APPEND, 0o600)
}
