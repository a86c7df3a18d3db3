package vfs

import (
	"errors"
	"fmt"
	"hash/crc32"
	"os"

	"golang.org/x/sys/unix"

	"github.com/gregorbroker/gregor/internal/fallback"
	"github.com/gregorbroker/gregor/internal/netpoll"
)

type osVolume struct {
	dir    *os.File
	device uint64
	id     string
}

// OpenVolume supports only the file systems whose syncfs writes everything and reports failed writes. It does so from
// Linux 5.8 on.
func (osFS) OpenVolume(dir string) (Volume, error) {
	var kind unix.Statfs_t
	var st unix.Stat_t
	if !kernelIsAtLeast(5, 8) || unix.Statfs(dir, &kind) != nil || unix.Stat(dir, &st) != nil {
		return nil, errors.ErrUnsupported
	}
	switch uint32(kind.Type) {
	case unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC, unix.BTRFS_SUPER_MAGIC, unix.TMPFS_MAGIC:
	default:
		return nil, errors.ErrUnsupported
	}
	f, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	v := osVolume{dir: f, device: uint64(st.Dev)}
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		fallback.Record("the balancer cannot tell which log directories share a disk", err,
			"Let the node read this file, which ProcSubset=pid hides, and restart")
	}
	// The subvolumes of Btrfs have different devices, but share their space.
	if err == nil && uint32(kind.Type) != unix.BTRFS_SUPER_MAGIC {
		v.id = fmt.Sprintf("%08x-%x", crc32.ChecksumIEEE(boot), v.device)
	}
	return v, nil
}

func (v osVolume) ID() string { return v.id }

// Sync also syncs the directory, because before Linux 5.17 syncfs does not report that the journal has failed.
func (v osVolume) Sync() error {
	netpoll.HandOff()
	if err := unix.Syncfs(int(v.dir.Fd())); err != nil {
		return &os.PathError{Op: "sync", Path: v.dir.Name(), Err: err}
	}
	return v.dir.Sync()
}

func (v osVolume) Contains(name string) bool {
	var st unix.Stat_t
	return unix.Stat(name, &st) == nil && uint64(st.Dev) == v.device
}

func (v osVolume) Close() error { return v.dir.Close() }
