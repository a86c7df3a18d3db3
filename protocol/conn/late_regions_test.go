package conn

import (
	"crypto/tls"
	"encoding/binary"
	"errors"
	"io"
	"os"
	"testing"
	"time"

	"github.com/gregorbroker/gregor/protocol/apikey"
)

var errDamaged = errors.New("damaged")

// damagedFrom is a RegionOwner whose batches have one byte each, and are damaged from a position on.
type damagedFrom struct {
	regionEvents
	pos int64
}

func (d damagedFrom) VerifyPart(_ io.ReaderAt, _, end, pos, n int64) (from, to int64, err error) {
	if to = min(pos+n, end); to > d.pos {
		return 0, 0, errDamaged
	}
	return pos, to, nil
}

// sendAfter sends a region whose reply has waited for some time. It returns the bytes that the client gets of it, and
// the error that the owner gets.
func sendAfter(t *testing.T, waited time.Duration, n, good int, encrypted bool) (int, error) {
	owner := damagedFrom{make(regionEvents, 1), int64(good)}
	region := Region{At: 8, File: fileOfSize(t, int64(n), os.O_RDWR), Len: n, Owner: owner, Release: func() { close(owner.regionEvents) }}
	var o ListenerOptions
	if encrypted {
		o.Security = testSecurity(t)
	}
	_, dial := serve(t, HandlerFunc(func(c *Call) {
		head := binary.BigEndian.AppendUint32(nil, uint32(4+n))
		c.claim()
		c.countWork()
		c.replied = time.Now().Add(-waited)
		c.out, c.regions = &block{mem: binary.BigEndian.AppendUint32(head, 1), class: -1}, []Region{region}
		c.Conn.finish(c, atOnce)
	}), o, Options{})
	c := dial()
	if encrypted {
		c = tls.Client(c, o.Security.ClientTLS("node"))
	}
	if _, err := c.Write(request(apikey.Fetch, 4, 1)); err != nil {
		t.Fatal(err)
	}
	got, _ := io.CopyN(io.Discard, c, int64(8+n)) // also ends when the server closes the connection
	return max(int(got)-8, 0), <-owner.regionEvents
}

func TestLateRegionIsVerifiedAgain(t *testing.T) {
	for name, way := range map[string]struct {
		bytes     int
		encrypted bool
	}{"copy": {100, false}, "sendfile": {3 * lateVerifyBytes, false}, "tls": {3 * lateVerifyBytes, true}} {
		n := way.bytes
		if got, err := sendAfter(t, regionVerifiedFor, n, n/2, way.encrypted); got > n/2 || err != errDamaged {
			t.Errorf("%s, late and damaged: %d bytes, %v", name, got, err)
		}
		if got, err := sendAfter(t, regionVerifiedFor, n, n, way.encrypted); got != n || err != nil {
			t.Errorf("%s, late: %d bytes, %v", name, got, err)
		}
		if got, err := sendAfter(t, -time.Hour, n, 0, way.encrypted); got != n || err != nil {
			t.Errorf("%s, in time: %d bytes, %v", name, got, err)
		}
	}
}
