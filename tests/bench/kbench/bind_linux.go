package main

import (
	"errors"
	"syscall"

	"golang.org/x/sys/unix"
)

// choosePortLate lets connect choose the local port, as for a client that binds no address. Otherwise bind searches
// thousands of recently closed ports, which blocks a core for milliseconds and slows the client down.
func choosePortLate(_, _ string, socket syscall.RawConn) error {
	var refusal error
	err := socket.Control(func(fd uintptr) {
		refusal = unix.SetsockoptInt(int(fd), unix.IPPROTO_IP, unix.IP_BIND_ADDRESS_NO_PORT, 1)
	})
	return errors.Join(err, refusal)
}
