package conn

import (
	"crypto/tls"
	"net"
	"time"

	"github.com/gregorbroker/gregor/protocol/apikey"
)

// Arrival bounds the time at which a request was sent, however long the network has delayed it.
//
// A request was sent after its connection was accepted. An earlier request is no such bound, because clients send several
// without waiting, and all of them can be late. Only a reaction to an answer is: see Confirm.
type Arrival struct {
	SentAfter, At time.Time
	Key           apikey.Key
	Connection    uint32 // see Conn.Number
	// Read is equal for requests that the connection has received together. None of them reacts to the answer to another.
	Read uint32

	conn *Conn
}

// Arrival returns the Arrival of the request. Only the goroutine of Handle may call it.
func (c *Call) Arrival() Arrival {
	now := time.Now()
	age := time.Duration(sinceEpoch(now) - c.Conn.sentAfter.Load())
	return Arrival{SentAfter: now.Add(-age), At: now, Key: c.Header.Key, Connection: c.Conn.number, Read: c.Conn.in.reads, conn: c.Conn}
}

// Confirm records that the request reacts to an answer that was given at the time t. So this request and all later ones
// of its connection were sent after t.
func (a *Arrival) Confirm(t time.Time) {
	if a.conn != nil && t.After(a.SentAfter) {
		a.SentAfter = t
		a.conn.sentAfter.Store(sinceEpoch(t))
	}
}

// Number is higher for a connection that was accepted later. It wraps.
func (c *Conn) Number() uint32 { return c.number }

// discardUnsent makes Close reset the connection. After a normal close, the kernel sends unacknowledged requests again for minutes.
func discardUnsent(nc net.Conn) {
	switch c := nc.(type) {
	case *session:
		discardUnsent(c.Conn)
	case *tls.Conn:
		discardUnsent(c.NetConn())
	case *net.TCPConn:
		_ = c.SetLinger(0) // it fails only if the socket is closed
	}
}
