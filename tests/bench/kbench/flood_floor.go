package main

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"github.com/gregorbroker/gregor/protocol/batch"
)

// The floor of flood is -rf processes. Each receives the same requests as a broker, checksums each batch, and appends it
// to the file of its partition. With several processes, it sends the batches on to the others with sendfile, which do
// the same, and waits for their answers before it answers. It decompresses batches, but has no index, and does not look
// at records. It never syncs.
//
// A request is its size, one byte that is 1 from a client, and for each batch the partition, the size and the bytes.
// The answer is one byte.

const (
	floorLogMode = "floor-log"
	requestHead  = 5
	batchHead    = 8
)

func floodFloor(ctx context.Context, o options) error {
	return o.withFloorLogs(func(o options, all []led) error { return o.flood(ctx, all, dialFloor) })
}

// steadyFloor is the floor of steady: each partition has a producer that waits for each answer.
func steadyFloor(ctx context.Context, o options) error {
	return o.withFloorLogs(func(o options, all []led) error {
		record, every := [][]byte{batchOf(nil, values(o.size)[0])}, time.Second*time.Duration(len(all))/time.Duration(o.rate)
		u, err := o.measure(func() error {
			return together(len(all), func(i int) error {
				s, err := dialFloor(all[i].addr)
				time.Sleep(every * time.Duration(i) / time.Duration(len(all)))
				for tick, n := time.Tick(every), o.duration/every; err == nil && n > 0; n-- {
					err = errors.Join(s.send(all[i:], record), s.acknowledged(), ctx.Err())
					<-tick
				}
				return err
			})
		})
		fmt.Printf("mode=steady-floor cpu_pct=%.2f\n", 100*u.cpu/u.took.Seconds())
		return err
	})
}

// withFloorLogs starts the processes, and calls f with their ids in the options, and with their partitions.
func (o options) withFloorLogs(f func(options, []led) error) error {
	dir, err := os.MkdirTemp("", "kbench-floor-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	var addrs []string
	var inputs []io.Writer
	o.pid = nil
	for i := range o.rf {
		p, err := startFloor(floorLogMode, "-dir", filepath.Join(dir, fmt.Sprint(i)), "-partitions", fmt.Sprint(o.partitions))
		if err != nil {
			return err
		}
		defer p.stop()
		addrs, inputs, o.pid = append(addrs, p.addr), append(inputs, p.input), append(o.pid, p.cmd.Process.Pid)
	}
	for _, in := range inputs {
		if _, err := fmt.Fprintln(in, strings.Join(addrs, " ")); err != nil {
			return err
		}
	}
	all := make([]led, o.partitions)
	for i := range all {
		all[i] = led{partition: int32(i), addr: addrs[i%o.rf]}
	}
	return f(o, all)
}

func dialFloor(addr string) (sink, error) {
	c, err := net.Dial("tcp", addr)
	return &floorSink{conn: c}, err
}

type floorSink struct {
	conn net.Conn
	buf  []byte
}

func (s *floorSink) send(partitions []led, batches [][]byte) error {
	b := append(s.buf[:0], 0, 0, 0, 0, 1)
	for i, v := range batches {
		b = binary.BigEndian.AppendUint32(b, uint32(partitions[i].partition))
		b = append(binary.BigEndian.AppendUint32(b, uint32(len(v))), v...)
	}
	binary.BigEndian.PutUint32(b, uint32(len(b)-requestHead))
	s.buf = b
	_, err := s.conn.Write(b)
	return err
}

func (s *floorSink) acknowledged() error {
	_, err := io.ReadFull(s.conn, s.buf[:1])
	return err
}

// floorFile is the log of one partition.
type floorFile struct {
	*os.File
	end atomic.Int64
}

// floorLog is one process of the floor. It prints its address, and reads those of all processes from its input.
func floorLog(_ context.Context, o options) error {
	files := make([]floorFile, o.partitions)
	for i := range files {
		dir := filepath.Join(o.dir, fmt.Sprint(i)) // a folder for each file, as in a broker
		err := os.MkdirAll(dir, 0o755)
		if err == nil {
			files[i].File, err = os.Create(filepath.Join(dir, "log"))
		}
		if err != nil {
			return err
		}
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	fmt.Println(l.Addr())
	line, err := bufio.NewReader(os.Stdin).ReadString('\n')
	if err != nil {
		return err
	}
	go closeWithParent(l)
	peers := strings.Fields(strings.Replace(" "+strings.TrimSpace(line)+" ", " "+l.Addr().String()+" ", " ", 1))
	return serveEach(l, func(c net.Conn) error {
		s := floorSession{files: files, peers: peers, readers: map[uint32]*os.File{}}
		return s.serve(c)
	})
}

// floorSession serves one connection.
type floorSession struct {
	files     []floorFile
	peers     []string
	followers []net.Conn
	readers   map[uint32]*os.File // by partition, with a position of their own for sendfile
	checksum  uint32
	records   []byte
}

func (s *floorSession) serve(c net.Conn) error {
	return eachRequest(c, func(batches []byte, fromClient bool) error {
		if err := s.store(batches, fromClient && len(s.peers) > 0); err != nil {
			return err
		}
		_, err := c.Write(floorAnswer)
		return err
	})
}

var floorAnswer = []byte{0}

// eachRequest returns the first error of the connection or of f, which must not keep the batches.
func eachRequest(c net.Conn, f func(batches []byte, fromClient bool) error) error {
	var head [requestHead]byte
	var buf []byte
	for {
		if _, err := io.ReadFull(c, head[:]); err != nil {
			return err
		}
		size := int(binary.BigEndian.Uint32(head[:]))
		if size > len(buf) {
			buf = make([]byte, size)
		}
		if _, err := io.ReadFull(c, buf[:size]); err != nil {
			return err
		}
		if err := f(buf[:size], head[4] == 1); err != nil {
			return err
		}
	}
}

func (s *floorSession) store(request []byte, replicate bool) (err error) {
	for replicate && len(s.followers) < len(s.peers) {
		c, err := net.Dial("tcp", s.peers[len(s.followers)])
		if err != nil {
			return err
		}
		s.followers = append(s.followers, c)
	}
	// The request's head goes out with the head of its first batch.
	head := append(binary.BigEndian.AppendUint32(make([]byte, 0, requestHead+batchHead), uint32(len(request))), 0)
	for len(request) > 0 {
		partition, size := binary.BigEndian.Uint32(request), int64(binary.BigEndian.Uint32(request[4:]))
		f, v := &s.files[partition], request[batchHead:batchHead+size]
		s.checksum ^= crc32.Checksum(v, castagnoli)
		if b := batch.View(v); b.Codec() != batch.None {
			if s.records, err = batch.Decompress(s.records[:0], b.Codec(), b.Payload(), 1<<30); err != nil {
				return err
			}
		}
		at := f.end.Add(size) - size
		if _, err := f.WriteAt(v, at); err != nil {
			return err
		}
		if replicate {
			if err := s.forward(append(head, request[:batchHead]...), partition, at, size); err != nil {
				return err
			}
		}
		head, request = head[:0], request[batchHead+size:]
	}
	for _, c := range s.followers {
		if _, err := io.ReadFull(c, head[:1]); err != nil {
			return err
		}
	}
	return nil
}

func (s *floorSession) forward(head []byte, partition uint32, at, size int64) (err error) {
	if s.readers[partition] == nil {
		if s.readers[partition], err = os.Open(s.files[partition].Name()); err != nil {
			return err
		}
	}
	r := s.readers[partition]
	for _, c := range s.followers {
		_, errSeek := r.Seek(at, io.SeekStart)
		_, errHead := c.Write(head)
		_, err := io.CopyN(c, r, size) // sendfile on Linux
		if err := errors.Join(errSeek, errHead, err); err != nil {
			return err
		}
	}
	return nil
}
