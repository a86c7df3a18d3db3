package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// diskRate is a mode of kbench: it writes -bytes for each of -rf replicas past the page cache, and syncs them.
func diskRate(_ context.Context, o options) error {
	const writers, blockBytes = 4, 4 << 20
	blocks := max(1, o.bytes/writers/blockBytes)
	return withDirectFiles(o.dir, writers, blockBytes, func(files []*os.File, block []byte) error {
		began := time.Now()
		err := together(writers, func(i int) error {
			for range blocks * int64(o.rf) {
				if _, err := files[i].Write(block); err != nil {
					return err
				}
			}
			return files[i].Sync()
		})
		fmt.Printf("mode=disk-rate MBps=%.1f\n", float64(blocks*writers*blockBytes)/1e6/time.Since(began).Seconds())
		return err
	})
}

// diskSync is a mode of kbench: it measures the cheapest durable write, which overwrites one block and changes no metadata.
func diskSync(_ context.Context, o options) error {
	const blockBytes = 4096
	return withDirectFiles(o.dir, 1, blockBytes, func(files []*os.File, block []byte) error {
		var syncs latencies
		for i := range 1 + o.n {
			began := time.Now()
			_, err := files[0].WriteAt(block, 0)
			if err = errors.Join(err, unix.Fdatasync(int(files[0].Fd()))); err != nil {
				return err
			}
			if i > 0 { // the first write allocates the block
				syncs.add(time.Since(began))
			}
		}
		_, q := syncs.quantiles()
		fmt.Printf("mode=disk-sync p50_ms=%.3f p99_ms=%.3f\n", q[0], q[1])
		return nil
	})
}

// withDirectFiles calls f with temporary files that bypass the page cache, and with an aligned block of random bytes.
func withDirectFiles(dir string, count, blockBytes int, f func([]*os.File, []byte) error) error {
	block, err := unix.Mmap(-1, 0, blockBytes, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS)
	if err != nil {
		return err
	}
	_, _ = rand.NewChaCha8([32]byte{}).Read(block) // never fails
	if dir, err = os.MkdirTemp(dir, "kbench-disk-"); err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	files := make([]*os.File, count)
	for i := range files {
		if files[i], err = os.OpenFile(fmt.Sprint(dir, "/", i), os.O_CREATE|os.O_WRONLY|unix.O_DIRECT, 0o600); err != nil {
			return err
		}
		defer files[i].Close()
	}
	return f(files, block)
}
