//go:build !linux

package conn

import (
	"net"
	"syscall"
)

// rawOf returns nil: on this system, the parts of files in a reply are copied, and sendfile is not
// used.
func rawOf(net.Conn) syscall.RawConn { return nil }

// limitUnsent does nothing where rawOf returns nil.
func limitUnsent(syscall.RawConn, int) {}

// rawWriter is never used where rawOf returns nil.
type rawWriter struct{}

func (rawWriter) send(*Conn, [][]byte, bool) error    { panic("conn: no raw writes on this system") }
func (rawWriter) sendFile(*Conn, Region) (int, error) { panic("conn: no raw writes on this system") }

func (rawWriter) try(*Conn, [][]byte) (int, error) {
	panic("conn: no raw writes on this system")
}

// rawReader is never used where rawOf returns nil.
type rawReader struct{}

func (rawReader) read(syscall.RawConn, []byte) (int, error) {
	panic("conn: no raw reads on this system")
}
