package main

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/gregorbroker/gregor/tests/rig/node"
)

// volume is a simulated cloud volume that stores the data directory of one node. A process of kbench serves it.
type volume struct {
	dir     string
	process *exec.Cmd
	input   io.WriteCloser
	output  *bufio.Reader
}

// moveToVolume moves the data directory of a stopped node to a new volume with 3,000 transfers/s, 125 MB/s and 1 ms.
func (b *bench) moveToVolume(s *node.Server) (*volume, error) {
	v, formatted := &volume{dir: s.LogDir()}, s.LogDir()+".formatted"
	v.process = exec.Command(b.kbench, "volume", "-dir", v.dir, "-rate", "3000", "-mbps", "125", "-d", "1ms")
	v.process.Stderr = os.Stderr
	input, errIn := v.process.StdinPipe()
	output, errOut := v.process.StdoutPipe()
	if err := errors.Join(errIn, errOut, os.Rename(v.dir, formatted), os.Mkdir(v.dir, 0o755)); err != nil {
		return nil, err
	}
	if err := v.process.Start(); err != nil {
		return nil, err
	}
	v.input, v.output = input, bufio.NewReader(output)
	err := v.awaitMount()
	if err == nil {
		err = errors.Join(os.CopyFS(v.dir, os.DirFS(formatted)), v.sync())
	}
	if err != nil {
		v.close()
		return nil, err
	}
	return v, nil
}

func (v *volume) awaitMount() error {
	if _, err := v.output.ReadString('\n'); err != nil {
		return fmt.Errorf("kbench volume has not mounted %s: %w", v.dir, err)
	}
	return nil
}

// cutPower discards what has not reached the device. The node must have ended.
func (v *volume) cutPower() error {
	if _, err := fmt.Fprintln(v.input); err != nil {
		return err
	}
	return v.awaitMount()
}

// close discards the volume. The node must have ended.
func (v *volume) close() { _, _ = v.input.Close(), v.process.Wait() } // kbench prints its errors

func (v *volume) sync() error { return exec.Command("sync", "-f", v.dir).Run() }

// volumeUse has running totals: the writes and bytes of devices, and the bytes in the segments of a topic.
type volumeUse struct{ writes, written, stored float64 }

// add first syncs the volume, so that a write counts even if the server has postponed it.
func (u *volumeUse) add(v *volume, topic string) error {
	if err := v.sync(); err != nil {
		return err
	}
	device, err := exec.Command("findmnt", "-n", "-o", "MAJ:MIN", v.dir).Output()
	if err != nil {
		return fmt.Errorf("findmnt: %w", err)
	}
	stat, err := os.ReadFile("/sys/dev/block/" + strings.TrimSpace(string(device)) + "/stat")
	if err != nil {
		return err
	}
	const writesField, sectorsField, sectorBytes = 4, 6, 512
	fields := strings.Fields(string(stat))
	writes, errWrites := strconv.ParseFloat(fields[writesField], 64)
	sectors, errSectors := strconv.ParseFloat(fields[sectorsField], 64)
	u.writes += writes
	u.written += sectors * sectorBytes
	segments, err := filepath.Glob(filepath.Join(v.dir, topic+"-*", "*.log"))
	for _, file := range segments {
		u.stored += folderMB(file) * 1e6
	}
	return errors.Join(err, errWrites, errSectors)
}
