package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// volume is a mode of kbench: it mounts ext4 on a simulated device at -dir, until its input ends. Each line of the input
// cuts the power. It prints a line whenever the file system is mounted.
//
// The device is a loop device on a file that this process serves with FUSE. A cgroup cannot replace it: it adds no
// latency, and version 1 does not limit the kernel's writeback.
func volume(_ context.Context, o options) (err error) {
	signal.Ignore(unix.SIGTERM, unix.SIGHUP, unix.SIGPIPE) // only this process can unmount cleanly, and its input ends with its parent
	file := o.dir + ".device"
	served, err := serveDevice(file, o)
	if err != nil {
		return err
	}
	// With direct I/O, the loop device has many requests in flight, and no cache of its own.
	loop, err := command("losetup", "--find", "--show", "--direct-io=on", file)
	err = errors.Join(err, unix.Unmount(file, unix.MNT_DETACH), os.Remove(file))
	if loop == "" {
		return err
	}
	defer func() { // the kernel writes to the device until the file system is released
		_, detached := command("losetup", "--detach", loop)
		err = errors.Join(err, detached, <-served)
	}()
	if err != nil {
		return err
	}
	// Otherwise the kernel would zero the tables of inodes during the measurement.
	if _, err := command("mkfs.ext4", "-q", "-E", "nodiscard,assume_storage_prezeroed=1", loop); err != nil {
		return err
	}
	if err := unix.Mount(loop, o.dir, "ext4", 0, ""); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, unix.Unmount(o.dir, unix.MNT_DETACH)) }()
	if err := os.Remove(filepath.Join(o.dir, "lost+found")); err != nil { // Apache Kafka rejects it
		return err
	}
	input := bufio.NewScanner(os.Stdin)
	for fmt.Println("mounted"); input.Scan(); fmt.Println("mounted") {
		if err := cutPower(loop, o.dir); err != nil {
			return err
		}
	}
	return nil
}

// cutPower discards everything that has not reached the device, and mounts the file system again.
func cutPower(loop, dir string) error {
	const shutdown, withoutFlush = 0x8004587d, 2 // EXT4_IOC_SHUTDOWN, EXT4_GOING_FLAGS_NOLOGFLUSH
	root, err := os.Open(dir)
	if err != nil {
		return err
	}
	if err := errors.Join(unix.IoctlSetPointerInt(int(root.Fd()), shutdown, withoutFlush), root.Close()); err != nil {
		return err
	}
	if err := unix.Unmount(dir, 0); err != nil {
		return err
	}
	return unix.Mount(loop, dir, "ext4", 0, "")
}

func command(name string, args ...string) (string, error) {
	cmd := exec.Command(name, args...)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w", name, err)
	}
	return strings.TrimSpace(string(out)), nil
}
