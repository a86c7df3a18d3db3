package conn

import "net"

// Port is an address that is reserved for a listener. *Reservation implements it.
type Port interface {
	Addr() *net.TCPAddr
	// Listen begins to accept connections. After the call, also after an error, Close must not be called.
	Listen(backlog int) (net.Listener, error)
	Close() error
	// OtherServer returns the other loopback address of a port of localhost if another program has it, and otherwise "".
	OtherServer() string
}

// OtherServer implements Port. A Reservation has only one address.
func (*Reservation) OtherServer() string { return "" }

// ReservePort calls ReserveOneFamily if oneFamily is true, and otherwise Reserve. The host localhost means both
// 127.0.0.1 and ::1.
func ReservePort(address string, oneFamily bool) (Port, error) {
	reserve := Reserve
	if oneFamily {
		reserve = ReserveOneFamily
	}
	r, err := reserve(address)
	if err != nil {
		return nil, err
	}
	return withOtherLoopback(address, r), nil
}
