package main

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// busyFloor is the baseline of the measurement "busy". It uses a minimal server instead of a broker
// (kbench/floorack.go). This baseline is called the floor. It shows the latency that the disk alone
// adds: on a virtual machine, the host uses CPU time of the same cores for reads and flushes.
func busyFloor(b *bench) (figures, error) {
	dir, err := os.MkdirTemp("", "gregor-bench-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	cold := filepath.Join(dir, "cold")
	if err := os.WriteFile(cold, make([]byte, *mib<<20), 0o600); err != nil {
		return nil, err
	}
	awake := b.background("awake")
	out, err := takeTurns(*pairs, func(working bool) (figures, []float64, error) { return b.floorTurn(dir, cold, working) })
	if _, failed := awake(); err != nil || failed != nil {
		return nil, errors.Join(err, failed)
	}
	return out, nil
}

// floorTurn measures one turn of a baseline. The last parameters are additional flags for the server
// and the client of this baseline.
func (b *bench) floorTurn(dir, cold string, working bool, more ...string) (f figures, acks []float64, err error) {
	if err := chillFile(cold); err != nil {
		return nil, nil, err
	}
	listen := filepath.Join(dir, "address")
	if err := os.RemoveAll(listen); err != nil {
		return nil, nil, err
	}
	args := append([]string{"-dir", dir, "-address", listen, "-mbps", "50"}, more...)
	if working {
		args = append(args, "-cold", cold)
	}
	stop := b.background("floor-ack", args...)
	defer func() {
		_, failed := stop()
		err = errors.Join(err, failed)
	}()
	addr, err := awaitFile(listen)
	if err != nil {
		return nil, nil, err
	}
	return b.paced(dir, append([]string{"-b", addr, "-t", "floor"}, more...)...)
}

// awaitFile returns the address that a process writes to a file when it listens.
func awaitFile(name string) (string, error) {
	for range 500 {
		text, _ := os.ReadFile(name)
		if addr := strings.TrimSpace(string(text)); addr != "" {
			_, _, err := net.SplitHostPort(addr)
			return addr, err
		}
		time.Sleep(10 * time.Millisecond)
	}
	return "", errors.New("the floor does not listen")
}
