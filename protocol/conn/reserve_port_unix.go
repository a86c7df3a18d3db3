//go:build unix

package conn

import (
	"errors"
	"fmt"
	"net"
	"os"
	"sync/atomic"
	"syscall"

	"golang.org/x/sys/unix"
)

// Reservation is a TCP address that is bound but does not listen yet. No other process can bind it.
// Clients that connect are refused until Listen is called.
type Reservation struct {
	fd   int
	addr *net.TCPAddr
}

// Reserve binds host:port. A node reserves all ports before it writes to its disk: if a port is in
// use, the node fails before it has changed anything on disk. The node calls Listen later, for the
// client port last. For port 0 the system chooses a port (see Addr). An empty host, 0.0.0.0 and ::
// all mean every interface with IPv4 and IPv6, as in Java.
func Reserve(address string) (*Reservation, error) {
	addr, err := net.ResolveTCPAddr("tcp", address)
	if err != nil {
		return nil, err
	}
	if addr.IP != nil && !addr.IP.IsUnspecified() {
		return reserve(address, addr)
	}
	r, err := reserve(address, &net.TCPAddr{Port: addr.Port})
	if err != nil && (addr.IP.To4() != nil || !errors.Is(err, unix.EADDRINUSE)) { // this host has no IPv6, or another program has the port for IPv6
		return reserve(address, &net.TCPAddr{IP: net.IPv4zero, Port: addr.Port})
	}
	return r, err
}

// ReserveOneFamily is like Reserve, but 0.0.0.0 means only IPv4, and :: only IPv6. So another listener
// can have the same port in the other family.
func ReserveOneFamily(address string) (*Reservation, error) {
	addr, err := net.ResolveTCPAddr("tcp", address)
	if err != nil {
		return nil, err
	}
	return reserve(address, addr)
}

func reserve(address string, addr *net.TCPAddr) (*Reservation, error) {
	fd, bound, err := bindTCP(addr)
	if err != nil {
		return nil, fmt.Errorf("bind %s: %w", address, err)
	}
	return &Reservation{fd: fd, addr: bound}, nil
}

func bindTCP(addr *net.TCPAddr) (int, *net.TCPAddr, error) {
	family, sa := unix.AF_INET6, unix.Sockaddr(nil)
	if ip := addr.IP.To4(); ip != nil {
		family, sa = unix.AF_INET, &unix.SockaddrInet4{Port: addr.Port, Addr: [4]byte(ip)}
	} else {
		six := &unix.SockaddrInet6{Port: addr.Port}
		copy(six.Addr[:], addr.IP)
		sa = six
	}
	syscall.ForkLock.RLock()
	fd, err := unix.Socket(family, unix.SOCK_STREAM, 0)
	if err == nil {
		unix.CloseOnExec(fd)
	}
	syscall.ForkLock.RUnlock()
	if err != nil {
		return -1, nil, os.NewSyscallError("socket", err)
	}
	bound, err := bindFD(fd, family, sa, addr)
	if err != nil {
		unix.Close(fd)
		return -1, nil, err
	}
	return fd, bound, nil
}

func bindFD(fd, family int, sa unix.Sockaddr, addr *net.TCPAddr) (*net.TCPAddr, error) {
	if err := unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1); err != nil {
		return nil, os.NewSyscallError("setsockopt", err)
	}
	if family == unix.AF_INET6 {
		only := 1
		if addr.IP == nil { // one socket for all interfaces, for both IPv4 and IPv6
			only = 0
		}
		if err := unix.SetsockoptInt(fd, unix.IPPROTO_IPV6, unix.IPV6_V6ONLY, only); err != nil {
			return nil, os.NewSyscallError("setsockopt", err)
		}
	}
	if err := unix.Bind(fd, sa); err != nil {
		return nil, os.NewSyscallError("bind", err)
	}
	got, err := unix.Getsockname(fd)
	if err != nil {
		return nil, os.NewSyscallError("getsockname", err)
	}
	out := &net.TCPAddr{IP: addr.IP, Zone: addr.Zone}
	switch got := got.(type) {
	case *unix.SockaddrInet4:
		out.Port = got.Port
	case *unix.SockaddrInet6:
		out.Port = got.Port
	}
	return out, nil
}

// Addr returns the reserved address with the port that was chosen.
func (r *Reservation) Addr() *net.TCPAddr { return r.addr }

// minBacklog is the smallest length of the queue for connections that are not accepted yet. If the
// queue is full, the kernel drops new connections, and clients try again after a second. With Kafka's
// default of 50, a thousand clients that start together would need seconds to connect.
const minBacklog = 1024

// Listen opens the port with a queue of at least minBacklog connections; backlog is
// socket.listen.backlog.size. The Reservation cannot be used afterwards, even if Listen fails.
func (r *Reservation) Listen(backlog int) (net.Listener, error) {
	if err := unix.SetNonblock(r.fd, true); err != nil {
		unix.Close(r.fd)
		return nil, os.NewSyscallError("setnonblock", err)
	}
	if err := unix.Listen(r.fd, max(backlog, minBacklog)); err != nil {
		unix.Close(r.fd)
		return nil, fmt.Errorf("listen %s: %w", r.addr, os.NewSyscallError("listen", err))
	}
	f := os.NewFile(uintptr(r.fd), r.addr.String())
	defer f.Close() // FileListener has made its own copy of the descriptor
	l, err := net.FileListener(f)
	if err != nil {
		return nil, err
	}
	return &ownListener{TCPListener: l.(*net.TCPListener)}, nil
}

// ownListener stops listening at Close, even if another process has a copy of its descriptor. Each child process has
// such a copy between fork and exec. The port would stay in use meanwhile, and the restart of an embedded node would fail.
type ownListener struct {
	*net.TCPListener
	closed atomic.Bool
}

func (l *ownListener) Accept() (net.Conn, error) {
	nc, err := l.TCPListener.Accept()
	if err != nil && l.closed.Load() {
		return nil, net.ErrClosed // after the shutdown, the system reports EINVAL
	}
	return nc, err
}

func (l *ownListener) Close() error {
	l.closed.Store(true)
	if raw, err := l.SyscallConn(); err == nil {
		// Only Linux can shut down a socket that listens.
		_ = raw.Control(func(fd uintptr) { _ = unix.Shutdown(int(fd), unix.SHUT_RD) })
	}
	return l.TCPListener.Close()
}

// Close releases the address without opening it.
func (r *Reservation) Close() error { return unix.Close(r.fd) }
