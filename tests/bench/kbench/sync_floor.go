package main

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"net"
	"os"
	"sync"
)

// With flush.messages=1, a process of the floor works in turns. A turn takes all requests that wait, and writes and syncs
// each of their files once. Meanwhile the other processes do the same with the same bytes.

// turn has the requests that share their syncs.
type turn struct {
	batches [][]byte   // by partition
	clients []net.Conn // one entry for each request
}

type syncFloor struct {
	files     []floorFile
	followers []sink
	waiting   chan struct{} // capacity 1

	mu   sync.Mutex
	next *turn
}

func serveSynced(l net.Listener, files []floorFile, peers []string) error {
	s := &syncFloor{files: files, waiting: make(chan struct{}, 1)}
	for _, addr := range peers {
		c, err := net.Dial("tcp", addr)
		if err != nil {
			return err
		}
		s.followers = append(s.followers, &floorSink{conn: c, fromLeader: true})
	}
	s.next = s.newTurn()
	go func() {
		fmt.Fprintln(os.Stderr, "kbench:", s.lead())
		l.Close()
	}()
	return serveEach(l, func(c net.Conn) error {
		own := s.newTurn()
		return eachRequest(c, func(batches []byte, fromClient bool) error {
			if !fromClient {
				own.add(c, batches)
				return s.finish(own, nil)
			}
			s.mu.Lock()
			defer s.mu.Unlock()
			if s.next.add(c, batches); len(s.next.clients) == 1 {
				s.waiting <- struct{}{}
			}
			return nil
		})
	})
}

func (s *syncFloor) newTurn() *turn { return &turn{batches: make([][]byte, len(s.files))} }

func (t *turn) add(client net.Conn, request []byte) {
	for t.clients = append(t.clients, client); len(request) > 0; {
		partition, end := binary.BigEndian.Uint32(request), batchHead+binary.BigEndian.Uint32(request[4:])
		t.batches[partition], request = append(t.batches[partition], request[batchHead:end]...), request[end:]
	}
}

// lead runs the turns of the clients' requests until one fails.
func (s *syncFloor) lead() (err error) {
	for t := s.newTurn(); err == nil; err = s.finish(t, s.followers) {
		<-s.waiting
		s.mu.Lock()
		t, s.next = s.next, t
		s.mu.Unlock()
	}
	return err
}

// finish makes the batches of a turn durable, answers its requests, and empties it.
func (s *syncFloor) finish(t *turn, followers []sink) error {
	var partitions []led
	var batches [][]byte
	for i, b := range t.batches {
		if len(b) > 0 {
			partitions, batches, t.batches[i] = append(partitions, led{partition: int32(i)}), append(batches, b), b[:0]
		}
	}
	err := together(len(batches)+len(followers), func(i int) error {
		if i >= len(batches) {
			follower := followers[i-len(batches)]
			if err := follower.send(partitions, batches); err != nil {
				return err
			}
			return follower.acknowledged()
		}
		f := &s.files[partitions[i].partition]
		_ = crc32.Checksum(batches[i], castagnoli)
		if _, err := f.Write(batches[i]); err != nil {
			return err
		}
		return f.Sync()
	})
	for _, c := range t.clients {
		if err == nil {
			_, err = c.Write(floorAnswer)
		}
	}
	t.clients = t.clients[:0]
	return err
}
