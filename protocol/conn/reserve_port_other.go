//go:build !unix

package conn

import (
	"net"
	"strings"
)

// Reservation is a TCP address that no other process can bind. On this system the port is open from
// the start: clients that connect early wait until the node is ready.
type Reservation struct{ l net.Listener }

// Reserve binds host:port. For port 0 the system chooses a port (see Addr).
func Reserve(address string) (*Reservation, error) { return reserve("tcp", address) }

// ReserveOneFamily is like Reserve, but 0.0.0.0 means only IPv4, and :: only IPv6. So another listener
// can have the same port in the other family.
func ReserveOneFamily(address string) (*Reservation, error) {
	if strings.HasPrefix(address, "[") {
		return reserve("tcp6", address)
	}
	return reserve("tcp4", address)
}

func reserve(network, address string) (*Reservation, error) {
	l, err := net.Listen(network, address)
	if err != nil {
		return nil, err
	}
	return &Reservation{l}, nil
}

// Addr returns the reserved address with the port that was chosen.
func (r *Reservation) Addr() *net.TCPAddr { return r.l.Addr().(*net.TCPAddr) }

// Listen returns the listener, which is open already. Its argument, the length of the backlog, is
// ignored: the operating system chooses the length.
func (r *Reservation) Listen(int) (net.Listener, error) { return r.l, nil }

// Close closes the port.
func (r *Reservation) Close() error { return r.l.Close() }
