package node

import (
	"context"
	"fmt"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/storage/privatefile"
	"github.com/gregorbroker/gregor/storage/vfs"
)

const (
	diskInterval = 500 * time.Millisecond // time between two looks at the disk of the metadata log
	// metadataHangsAfter is the age of a pending operation from which the node is not ready, at most half the timeout.
	metadataHangsAfter = 5 * time.Second
)

// metadataDisk is the file system of the metadata log. While it hangs, the node's view of the quorum stands still.
type metadataDisk struct {
	fs             *vfs.Watched
	dir            string
	timeout        time.Duration
	hangs, probing atomic.Bool
}

// look updates `hangs`, and reports whether the disk has failed. It does not wait for the disk.
func (d *metadataDisk) look() (failed bool) {
	s, soon := d.fs.Stall(), min(metadataHangsAfter, d.timeout/2)
	if s.Slow >= soon/2 && d.probing.CompareAndSwap(false, true) { // a sync may just have much to write
		go func() {
			defer d.probing.Store(false)
			d.fs.Probe(filepath.Join(d.dir, privatefile.MetadataProbe), true)
		}()
	}
	waited := max(s.Quick, s.Slow)
	d.hangs.Store(waited >= soon)
	return waited >= d.timeout
}

// watch calls fail when the disk has not answered for log.dir.failure.timeout.ms.
func (d *metadataDisk) watch(ctx context.Context, fail func(error)) {
	for !d.look() {
		if !sleep.For(ctx, diskInterval) {
			return
		}
	}
	fail(fmt.Errorf("the directory of the metadata log has failed: %s: the disk has not answered for %v (log.dir.failure.timeout.ms)", d.dir, d.timeout))
}

// err returns an error while the disk hangs.
func (d *metadataDisk) err() error {
	if d.hangs.Load() {
		return fmt.Errorf("the disk of the metadata log in %s does not answer", d.dir)
	}
	return nil
}

// space returns nil if the disk hangs, or reports no size.
func (d *metadataDisk) space() *extensions.Disk {
	if d.hangs.Load() {
		return nil
	}
	disk := &extensions.Disk{Dir: d.dir}
	err := d.unlessHangs(func() (err error) {
		disk.Free, disk.Total, err = d.fs.Space(d.dir)
		return err
	})
	if err != nil || disk.Total <= 0 {
		return nil
	}
	return disk
}

// unlessHangs returns the result of f, or an error as soon as the disk hangs.
func (d *metadataDisk) unlessHangs(f func() error) error {
	done := make(chan error, 1)
	go func() { done <- f() }()
	for {
		select {
		case err := <-done:
			return err
		case <-time.After(diskInterval):
		}
		d.look()
		if err := d.err(); err != nil {
			return err
		}
	}
}
