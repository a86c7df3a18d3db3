package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"time"
)

const floorFilesMode = "floor-files"

// filesFloor is a mode of kbench: another process sends the log files of a topic in -dir, one after another, with sendfile.
func filesFloor(_ context.Context, o options) error {
	p, err := startFloor(floorFilesMode, "-dir", o.dir, "-t", o.topic)
	if err != nil {
		return err
	}
	defer p.stop()
	buf := make([]byte, floorResponse)
	clear(buf) // the first access to its pages is slow
	pid := processes{p.cmd.Process.Pid}
	used, began := cpu(pid), time.Now()
	c, err := net.Dial("tcp", p.addr)
	if err != nil {
		return err
	}
	defer c.Close()
	var bytes int64
	for err == nil {
		var n int
		n, err = io.ReadFull(c, buf)
		bytes += int64(n)
	}
	if isEnd := err == io.EOF || err == io.ErrUnexpectedEOF; !isEnd || bytes == 0 {
		return fmt.Errorf("after %d bytes: %w", bytes, err)
	}
	reportTransfer("files-floor", bytes, time.Since(began), cpu(pid)-used)
	return nil
}

func floorFiles(_ context.Context, o options) error {
	names, err := filepath.Glob(filepath.Join(o.dir, o.topic+"-*", "*.log"))
	if err != nil {
		return err
	}
	files := make([]*os.File, len(names))
	for i, name := range names {
		if files[i], err = os.Open(name); err != nil {
			return err
		}
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	fmt.Println(l.Addr())
	go closeWithParent(l)
	return serveEach(l, func(c net.Conn) error {
		for _, f := range files {
			if _, err := c.(io.ReaderFrom).ReadFrom(f); err != nil {
				return err
			}
		}
		return io.EOF
	})
}
