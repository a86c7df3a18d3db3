package system

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/clients"
)

// smallDisk mounts a file system of the given size. It skips the test where mounting is
// not permitted.
func smallDisk(t *testing.T, size string) string {
	t.Helper()
	dir := t.TempDir()
	if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, "size="+size); err != nil {
		t.Skipf("a small file system cannot be mounted: %v", err)
	}
	t.Cleanup(func() {
		if err := syscall.Unmount(dir, syscall.MNT_DETACH); err != nil {
			t.Error(err)
		}
	})
	return dir
}

// fullDisk is a node whose only log directory is on a small disk.
type fullDisk struct {
	*testing.T
	*clients.Dirs
	ctx   context.Context
	disk  string
	acked int // number of acknowledged records in the topic named "full"
}

func (f *fullDisk) try() string {
	f.Helper()
	got, err := f.Produce(f.ctx, "full", 0, 100_000)
	if err != nil {
		f.Fatal(err)
	}
	if got == "ok" {
		f.acked++
	}
	return got
}

// fill produces until the broker refuses a record.
func (f *fullDisk) fill() {
	f.Helper()
	for range 1000 {
		if got := f.try(); got == "KAFKA_STORAGE_ERROR" {
			return
		} else if got != "ok" {
			f.Fatal(got)
		}
	}
	f.Fatal("the disk never was full")
}

// awaitAccepted waits until the broker accepts records again.
func (f *fullDisk) awaitAccepted() {
	f.Helper()
	if err := rig.Poll(f.ctx, "room", func() (bool, error) { return f.try() == "ok", nil }); err != nil {
		f.Fatal(err)
	}
}

// online checks that no log directory is offline and that the process runs.
func (f *fullDisk) online(when string) {
	f.Helper()
	_, resp, err := f.Directories(f.ctx)
	if err != nil || resp.Dirs[0].ErrorCode != 0 || !f.Server.Alive() {
		f.Fatalf("%s: %v, error code %d of the directory\n%s", when, err, resp.Dirs[0].ErrorCode, f.Server.Output())
	}
}

// The broker refuses records of clients before they fill the disk completely. Fetches, deletions,
// group commits and topic creation still work, and records are accepted again when there is space. If
// other programs fill the disk to the last byte, no log directory goes offline. No acknowledged record
// is lost, not even by kill -9.
func TestFullDisk(t *testing.T) {
	t.Parallel()
	disk := smallDisk(t, "24m")
	srv := rig.StartNode(t, map[string]string{"log.dirs": filepath.Join(disk, "data"), "log.segment.bytes": "1048576", "log.segment.delete.delay.ms": "0",
		"log.retention.check.interval.ms": "200"})
	ctx := rig.Context(t)
	f := &fullDisk{T: t, Dirs: &clients.Dirs{Server: srv}, ctx: ctx, disk: disk}
	if err := errors.Join(f.Connect(ctx), f.Create(ctx, "full", 1), f.Begin(ctx, "full", 0)); err != nil {
		t.Fatal(err)
	}
	defer func() { f.Client.Close() }()
	f.acked = 1
	f.fill()
	f.whileFull()
	f.filler()
	f.freeSpace()
	before := f.acked
	if err := srv.Kill(); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(srv.Start(), f.Connect(ctx)); err != nil {
		t.Fatal(err)
	}
	if start, end := f.ends(); end != int64(before) || start == 0 {
		t.Fatalf("after a kill the log is [%d, %d), %d were acknowledged", start, end, before)
	}
	f.awaitAccepted()
	f.fill()
	if _, err := kadm.NewClient(f.Client).DeleteTopics(ctx, "full"); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(f.Create(ctx, "again", 1), f.Begin(ctx, "again", 0)); err != nil {
		t.Fatal("after the topic was deleted:", err)
	}
	f.online("at the end")
}

// whileFull checks what works while records of clients are refused.
func (f *fullDisk) whileFull() {
	var fs syscall.Statfs_t
	if err := syscall.Statfs(f.disk, &fs); err != nil || fs.Bavail == 0 {
		f.Fatal("nothing was kept back", err)
	}
	f.online("full")
	if n, err := f.Count(f.ctx, "full", 0); err != nil || n != f.acked {
		f.Fatalf("%d of %d records can be read: %v", n, f.acked, err)
	}
	adm := kadm.NewClient(f.Client)
	if err := rig.Poll(f.ctx, "a group's commit", func() (bool, error) {
		resp, err := adm.CommitOffsets(f.ctx, "readers", kadm.OffsetsFromRecords(kgo.Record{Topic: "full", Offset: 3}))
		return err == nil && resp.Error() == nil, nil
	}); err != nil {
		f.Fatal(err)
	}
	if err := f.Create(f.ctx, "new", 1); err != nil {
		f.Fatal("a new topic:", err)
	}
}

// filler fills the disk to the last byte from outside the broker.
func (f *fullDisk) filler() {
	name := filepath.Join(f.disk, "filler")
	w, err := os.Create(name)
	if err != nil {
		f.Fatal(err)
	}
	block := make([]byte, 4096)
	for err == nil {
		_, err = w.Write(block)
	}
	if !errors.Is(err, syscall.ENOSPC) {
		f.Fatal(err)
	}
	for range 20 {
		if got := f.try(); got != "KAFKA_STORAGE_ERROR" {
			f.Fatal(got)
		}
	}
	if err := rig.Poll(f.ctx, "the broker to see it", func() (bool, error) {
		return strings.Contains(f.Server.Output(), "a log directory is full and refuses all records"), nil
	}); err != nil {
		f.Fatal(err)
	}
	if n, err := f.Count(f.ctx, "full", 0); err != nil || n != f.acked {
		f.Fatalf("%d of %d records can be read: %v", n, f.acked, err)
	}
	f.online("filled from outside")
	if err := errors.Join(w.Close(), os.Remove(name)); err != nil {
		f.Fatal(err)
	}
}

// freeSpace deletes records, and waits until retention has freed their space.
func (f *fullDisk) freeSpace() {
	req := kmsg.NewPtrDeleteRecordsRequest()
	t := kmsg.NewDeleteRecordsRequestTopic()
	t.Topic = "full"
	p := kmsg.NewDeleteRecordsRequestTopicPartition()
	p.Partition, p.Offset = 0, int64(f.acked-20)
	t.Partitions = append(t.Partitions, p)
	req.Topics, req.TimeoutMillis = append(req.Topics, t), 10_000
	resp, err := f.Ask(f.ctx, req)
	if err != nil {
		f.Fatal(err)
	}
	if out := resp.(*kmsg.DeleteRecordsResponse).Topics[0].Partitions[0]; out.ErrorCode != 0 || out.LowWatermark != int64(f.acked-20) {
		f.Fatalf("%+v", out)
	}
	f.awaitAccepted()
	f.online("with room")
}

func (f *fullDisk) ends() (start, end int64) {
	f.Helper()
	adm := kadm.NewClient(f.Client)
	s, err1 := adm.ListStartOffsets(f.ctx, "full")
	e, err2 := adm.ListEndOffsets(f.ctx, "full")
	if err := errors.Join(err1, err2); err != nil {
		f.Fatal(err)
	}
	first, _ := s.Lookup("full", 0)
	last, _ := e.Lookup("full", 0)
	return first.Offset, last.Offset
}
