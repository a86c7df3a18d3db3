package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// The server in this file is the baseline ("floor") of the measurement "busy". It shows the latency
// that the machine's disk alone causes. The server appends records to a file and acknowledges them. At
// the same time it writes 15 MB/s to other files, and it can also read a file that is not in the page
// cache. The clients in this measurement make a broker write and read the same amounts. Unlike a
// broker, the server has no cleaner and no index.
//
// The server writes its files to the folder -dir, and its own network address to the file -address.
// The flag -cold names a file that the server also reads, at -mbps MB/s. The flag -copy names a file
// to which the server writes the data that it reads, like a broker that copies a partition. With -copy
// it writes only the copy and the acknowledged records.

func floorAck(ctx context.Context, o options) error {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	defer l.Close()
	if err := os.WriteFile(o.address, []byte(l.Addr().String()+"\n"), 0o600); err != nil {
		return err
	}
	failed := make(chan error, 4)
	go func() { failed <- acknowledge(l, filepath.Join(o.dir, "acks")) }()
	if o.copy == "" {
		for name, size := range map[string]int{"keys": 25_000, "old": 50_000} { // bytes per 5 ms, which is 5 and 10 MB/s
			go func() { failed <- writeAndSync(ctx, filepath.Join(o.dir, name), size) }()
		}
	}
	if o.cold != "" {
		go func() { failed <- readCold(ctx, o) }()
	}
	select {
	case err := <-failed:
		return err
	case <-ctx.Done():
		return nil
	}
}

func acknowledge(l net.Listener, name string) error {
	c, err := l.Accept()
	if err != nil {
		return err
	}
	defer c.Close()
	f, err := os.Create(name)
	if err != nil {
		return err
	}
	defer f.Close()
	answer, buf := producedAnswer(), make([]byte, 64<<10)
	for {
		if _, err := io.ReadFull(c, buf[:4]); err != nil {
			return ended(err)
		}
		body := buf[:binary.BigEndian.Uint32(buf)]
		if _, err := io.ReadFull(c, body); err != nil {
			return err
		}
		if _, err := f.Write(body); err != nil {
			return err
		}
		if _, err := c.Write(answer); err != nil {
			return err
		}
	}
}

func ended(err error) error {
	if errors.Is(err, io.EOF) {
		select {} // the client has ended; writing continues until the interrupt
	}
	return err
}

func producedAnswer() []byte {
	resp := kmsg.ProduceResponse{Version: produceVersion}
	t := kmsg.NewProduceResponseTopic()
	t.Topic, t.Partitions = "floor", append(t.Partitions, kmsg.NewProduceResponseTopicPartition())
	resp.Topics = append(resp.Topics, t)
	body := resp.AppendTo([]byte{0, 0, 0, 0, 0, 0, 0, 1, 0}) // size, correlation id, no tags
	binary.BigEndian.PutUint32(body, uint32(len(body)-4))
	return body
}

// writeAndSync writes size bytes every 5 ms. Every 4 MiB it syncs the file and begins a new
// one. It keeps the last two files.
func writeAndSync(ctx context.Context, name string, size int) error {
	const segment = 4 << 20
	tick, block := time.NewTicker(5*time.Millisecond), make([]byte, size)
	defer tick.Stop()
	for n := 0; ctx.Err() == nil; n++ {
		f, err := os.Create(fmt.Sprint(name, n%2))
		if err != nil {
			return err
		}
		for at := 0; at < segment && ctx.Err() == nil; at += size {
			<-tick.C
			if _, err := f.Write(block); err != nil {
				return errors.Join(err, f.Close())
			}
		}
		go func() { _ = errors.Join(f.Sync(), f.Close()) }() // in the background, as in the broker
	}
	return nil
}

func readCold(ctx context.Context, o options) error {
	f, err := os.Open(o.cold)
	if err != nil {
		return err
	}
	defer f.Close()
	copied := io.Discard
	if o.copy != "" {
		to, err := os.Create(o.copy)
		if err != nil {
			return err
		}
		defer to.Close()
		copied = to
	}
	buf, begin := make([]byte, 1<<20), time.Now()
	for n := 1; ctx.Err() == nil; n++ {
		if _, err := io.ReadFull(f, buf); errors.Is(err, io.ErrUnexpectedEOF) {
			<-ctx.Done() // the client may need a moment longer than the file
			return nil
		} else if err != nil {
			return err
		}
		if _, err := copied.Write(buf); err != nil {
			return err
		}
		select {
		case <-ctx.Done():
		case <-time.After(time.Duration(float64(n)*float64(len(buf))/float64(o.mbps)*1e3) - time.Since(begin)):
		}
	}
	return nil
}
