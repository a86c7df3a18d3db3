package main

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

const deviceBytes, maxTransferBytes = 16 << 30, 1 << 20

// The operations and the sizes of the headers in linux/fuse.h.
const (
	fuseGetattr, fuseOpen, fuseRead, fuseWrite, fuseStatfs, fuseInit, fuseInterrupt = 3, 14, 15, 16, 17, 26, 36
	fuseRequestHead, fuseResponseHead, fuseWriteHead                                = 40, 16, 40
)

var native = binary.NativeEndian

// device is a FUSE file system whose root is one file in memory. It serves reads and writes in the order of their
// arrival, without bursts. A completed write is durable, so a flush takes no time.
type device struct {
	fuse    int
	data    []byte
	limits  options
	busyEnd time.Time // when the limits allow the next transfer
}

// serveDevice mounts a device on a new file. The channel gets a result when the kernel has released the device.
func serveDevice(file string, limits options) (<-chan error, error) {
	data, err := unix.Mmap(-1, 0, deviceBytes, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS|unix.MAP_NORESERVE)
	if err = errors.Join(err, os.WriteFile(file, nil, 0o600)); err != nil {
		return nil, err
	}
	fuse, err := unix.Open("/dev/fuse", unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err == nil {
		err = unix.Mount("kbench", file, "fuse", 0, fmt.Sprintf("fd=%d,rootmode=%o,user_id=0,group_id=0", fuse, unix.S_IFREG))
	}
	if err != nil {
		return nil, fmt.Errorf("a simulated volume needs root and /dev/fuse: %w", err)
	}
	d := &device{fuse: fuse, data: data, limits: limits}
	served := make(chan error, 1)
	go func() { served <- d.serve() }()
	return served, nil
}

func (d *device) serve() error {
	request := make([]byte, maxTransferBytes+4096)
	for {
		n, err := unix.Read(d.fuse, request)
		switch {
		case err == nil:
			d.handle(native.Uint32(request[4:]), native.Uint64(request[8:]), request[fuseRequestHead:n])
		case errors.Is(err, unix.ENODEV):
			return nil
		case !errors.Is(err, unix.EINTR):
			return errors.Join(err, unix.Close(d.fuse)) // closing fails the requests that wait
		}
	}
}

func (d *device) handle(operation uint32, id uint64, body []byte) {
	switch operation {
	case fuseInit:
		const asyncRead, bigWrites, asyncDirectIO, maxPages = 1, 1 << 5, 1 << 15, 1 << 22
		const inFlight = 1024
		d.respond(id, 0, encode(struct {
			Major, Minor, Readahead, Flags uint32
			Background, Congestion         uint16
			MaxWrite, TimeGranularity      uint32
			MaxPages                       uint16
			_                              [34]byte
		}{Major: 7, Minor: 31, Flags: asyncRead | bigWrites | asyncDirectIO | maxPages, Background: inFlight, Congestion: inFlight,
			MaxWrite: maxTransferBytes, MaxPages: uint16(maxTransferBytes / os.Getpagesize())}))
	case fuseGetattr:
		d.respond(id, 0, encode(struct {
			ValidSeconds, _, Inode, Size uint64
			_                            [44]byte
			Mode, Links                  uint32
			_                            [20]byte
		}{ValidSeconds: 1 << 20, Inode: 1, Size: deviceBytes, Mode: unix.S_IFREG | 0o600, Links: 1}))
	case fuseOpen:
		d.respond(id, 0, make([]byte, 16))
	case fuseStatfs:
		d.respond(id, 0, make([]byte, 80))
	case fuseRead, fuseWrite:
		size := native.Uint32(body[16:])
		response := d.data[native.Uint64(body[8:]):][:size]
		done := d.schedule(time.Now(), int(size))
		if operation == fuseWrite {
			copy(response, body[fuseWriteHead:])
			response = encode([2]uint32{size})
		}
		go d.respondAt(done, id, response)
	case fuseInterrupt: // takes no response
	default:
		d.respond(id, unix.ENOSYS, nil)
	}
}

// schedule returns the time at which a transfer completes.
func (d *device) schedule(now time.Time, bytes int) time.Time {
	if d.busyEnd.Before(now) {
		d.busyEnd = now
	}
	start := d.busyEnd
	busy := max(time.Second/time.Duration(d.limits.rate), time.Duration(bytes)*time.Microsecond/time.Duration(d.limits.mbps))
	d.busyEnd = start.Add(busy)
	return start.Add(max(busy, d.limits.duration))
}

// respondAt sleeps in the kernel, because Go's timers may be a millisecond late.
func (d *device) respondAt(done time.Time, id uint64, body []byte) {
	for left := time.Until(done); left > 0; left = time.Until(done) {
		wait := unix.NsecToTimespec(left.Nanoseconds())
		_ = unix.Nanosleep(&wait, nil) // after a signal, the loop sleeps again
	}
	d.respond(id, 0, body)
}

func (d *device) respond(id uint64, errno unix.Errno, body []byte) {
	head := native.AppendUint32(nil, uint32(fuseResponseHead+len(body)))
	head = native.AppendUint32(head, -uint32(errno))
	_, _ = unix.Writev(d.fuse, [][]byte{native.AppendUint64(head, id), body}) // fails only if the kernel has aborted the request
}

func encode(fixedSize any) []byte {
	b, _ := binary.Append(nil, native, fixedSize) // fails only for a type without a fixed size
	return b
}
