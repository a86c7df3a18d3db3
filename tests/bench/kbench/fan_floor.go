package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"sync/atomic"
	"time"
)

// The floor of fan-out is a process with a goroutine for each consumer, which reads a request and answers it at the next
// tick of -rate. It decodes nothing, and has no log and no producer.

const (
	floorFanMode = "floor-fan"
	// The approximate sizes of a Fetch request, and of a response without the value of its record.
	fetchRequestBytes, fetchResponseBytes = 100, 140
)

func fanOutFloor(ctx context.Context, o options) error {
	p, err := startFloor(floorFanMode, "-rate", fmt.Sprint(o.rate), "-size", fmt.Sprint(o.size))
	if err != nil {
		return err
	}
	defer p.stop()
	conns := make([]net.Conn, o.n)
	for i := range conns {
		if conns[i], err = net.Dial("tcp", p.addr); err != nil {
			return err
		}
	}
	fetch := func(times int) error {
		return together(o.n, func(i int) (err error) {
			buf := make([]byte, fetchResponseBytes+o.size)
			for n := 0; n < times && err == nil && ctx.Err() == nil; n++ {
				if _, err = conns[i].Write(buf[:fetchRequestBytes]); err == nil {
					_, err = io.ReadFull(conns[i], buf)
				}
			}
			return err
		})
	}
	if err := fetch(int(o.warm.Seconds() * float64(o.rate))); err != nil {
		return err
	}
	o.pid = processes{p.cmd.Process.Pid}
	times := int(o.duration.Seconds() * float64(o.rate))
	u, err := o.measure(func() error { return fetch(times) })
	if err != nil {
		return err
	}
	fmt.Printf("mode=fan-out-floor delivery_us=%.1f\n", u.cpu/float64(times*o.n)*1e6)
	return ctx.Err()
}

func floorFan(_ context.Context, o options) error {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	fmt.Println(l.Addr())
	go closeWithParent(l)
	var tick atomic.Pointer[chan struct{}]
	tick.Store(new(make(chan struct{})))
	go func() {
		for range time.Tick(time.Second / time.Duration(o.rate)) {
			close(*tick.Swap(new(make(chan struct{}))))
		}
	}()
	response := make([]byte, fetchResponseBytes+o.size)
	return serveEach(l, func(c net.Conn) (err error) {
		for request := make([]byte, fetchRequestBytes); err == nil; {
			if _, err = io.ReadFull(c, request); err == nil {
				<-*tick.Load()
				_, err = c.Write(response)
			}
		}
		return err
	})
}
