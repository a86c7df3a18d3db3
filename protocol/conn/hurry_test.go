package conn

import (
	"encoding/binary"
	"net"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/apikey"
)

func TestHurryDoesNotWaitForThePeer(t *testing.T) {
	near, peer := net.Pipe()
	x := NewExchange(near, "follower")
	defer x.Close()
	go func() { _, _ = x.Do(t.Context(), &kmsg.FetchRequest{Version: 12}) }()
	read := func(n int) []byte { // one read of a pipe returns the bytes of at most one write
		b := make([]byte, n)
		if _, err := peer.Read(b); err != nil {
			t.Fatal(err)
		}
		return b
	}
	read(1)
	x.Hurry()
	read(1000)
	if key := apikey.Key(binary.BigEndian.Uint16(read(1000)[4:])); key != apikey.Key(kmsg.ApiVersions) {
		t.Fatalf("the second request has key %v", key)
	}
}
