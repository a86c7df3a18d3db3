package conn

import (
	"crypto/tls"
	"encoding/binary"
	"errors"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"testing"

	"github.com/gregorbroker/gregor/protocol/apikey"
)

// regionEvents is a RegionOwner. It gets the read errors of a region, and is closed by its release.
type regionEvents chan error

func (e regionEvents) ReadFailed(err error) { e <- err }

func (regionEvents) VerifyPart(_ io.ReaderAt, start, end, _, _ int64) (from, to int64, err error) {
	return start, end, nil
}

// requestRegion asks a new server for the first n bytes of a file, and returns the client's connection.
func requestRegion(t *testing.T, f RegionFile, n int, encrypted bool) (net.Conn, regionEvents) {
	events := make(regionEvents, 1)
	var o ListenerOptions
	if encrypted {
		o.Security = testSecurity(t)
	}
	_, dial := serve(t, HandlerFunc(func(c *Call) {
		head := binary.BigEndian.AppendUint32(nil, uint32(4+n))
		head = binary.BigEndian.AppendUint32(head, 1)
		c.ReplyRegions(head, []Region{{At: 8, File: f, Len: n, Owner: events, Release: func() { close(events) }}})
	}), o, Options{})
	c := dial()
	if encrypted {
		c = tls.Client(c, o.Security.ClientTLS("node"))
	}
	if _, err := c.Write(request(apikey.Fetch, 4, 1)); err != nil {
		t.Fatal(err)
	}
	return c, events
}

// fileOfSize returns an open file of zeros.
func fileOfSize(t *testing.T, size int64, flag int) *os.File {
	f, err := os.OpenFile(filepath.Join(t.TempDir(), "log"), flag|os.O_CREATE, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { f.Close() })
	if err := f.Truncate(size); err != nil {
		t.Fatal(err)
	}
	return f
}

func TestOwnerLearnsThatItsFileCannotBeRead(t *testing.T) {
	for name, way := range map[string]struct {
		bytes     int
		encrypted bool
	}{"copy": {100, false}, "sendfile": {4 * copyBelow, false}, "tls": {4 * copyBelow, true}} {
		failure := func(t *testing.T, f *os.File) error {
			c, events := requestRegion(t, f, way.bytes, way.encrypted)
			if got, _ := io.ReadAll(c); len(got) >= 8+way.bytes { // ends when the server closes the connection
				t.Errorf("the client got %d bytes", len(got))
			}
			return <-events
		}
		t.Run(name+" of a short file", func(t *testing.T) {
			if err := failure(t, fileOfSize(t, int64(way.bytes/2), os.O_RDWR)); err != io.ErrUnexpectedEOF {
				t.Errorf("the owner got %v", err)
			}
		})
		t.Run(name+" of an unreadable file", func(t *testing.T) {
			if err := failure(t, fileOfSize(t, int64(way.bytes), os.O_WRONLY)); !errors.As(err, new(*fs.PathError)) {
				t.Errorf("the owner got %v", err)
			}
		})
	}
}

func TestClientThatLeavesIsNoReadError(t *testing.T) {
	const size = 64 << 20 // more than the sockets hold
	for _, encrypted := range []bool{false, true} {
		c, events := requestRegion(t, fileOfSize(t, size, os.O_RDWR), size, encrypted)
		if _, err := io.ReadFull(c, make([]byte, 100)); err != nil {
			t.Fatal(err)
		}
		c.Close()
		if err := <-events; err != nil {
			t.Errorf("encrypted=%v: the owner got %v", encrypted, err)
		}
	}
}
