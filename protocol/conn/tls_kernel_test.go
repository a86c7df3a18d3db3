package conn

import (
	"bytes"
	"crypto/rand"
	"crypto/tls"
	"encoding/binary"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/gregorbroker/gregor/protocol/apikey"
)

// kernelHasTLS reports whether the kernel's module tls is loaded. `make ktls` runs the tests on such a
// kernel.
func kernelHasTLS() bool {
	_, err := os.Stat("/proc/net/tls_stat")
	return err == nil
}

// replyWithParts replies with the first bytes of a file, in regions of the given sizes. No byte follows
// the last region, as in old versions of Fetch.
func replyWithParts(c *Call, f *os.File, sizes []int) (total int) {
	var regions []Region
	for _, n := range sizes {
		regions = append(regions, Region{At: 8, File: f, Off: int64(total), Len: n})
		total += n
	}
	head := binary.BigEndian.AppendUint32(nil, uint32(total+4))
	c.ReplyRegions(binary.BigEndian.AppendUint32(head, uint32(c.Header.CorrelationID)), regions)
	return total
}

// Replies arrive unchanged before and after the kernel takes over, and also if it cannot take over.
func TestKernelTLS(t *testing.T) {
	content, path := make([]byte, 4<<20), filepath.Join(t.TempDir(), "log")
	rand.Read(content)
	if err := os.WriteFile(path, content, 0o600); err != nil {
		t.Fatal(err)
	}
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	var onePiece []int
	for range copyPiece / copyBelow {
		onePiece = append(onePiece, copyBelow)
	}
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		t.Run(tls.VersionName(version), func(t *testing.T) {
			s, calls := testSecurity(t), make(chan *Call, 1)
			s.KernelTLS = true
			srv, dial := serve(t, HandlerFunc(func(c *Call) { calls <- c }), ListenerOptions{Security: s}, Options{})
			config := s.ClientTLS("node")
			config.MaxVersion = version
			c := tls.Client(dial(), config)
			var accepted *Conn
			for i, sizes := range [][]int{{100}, onePiece, {5, 3 << 20, 20_000}, {}, onePiece, {9000}, {4 << 20}} {
				if _, err := c.Write(request(apikey.Fetch, 4, int32(i))); err != nil {
					t.Fatal(err)
				}
				call := <-calls
				accepted = call.Conn
				total := replyWithParts(call, f, sizes)
				if _, body := readReply(t, c); !bytes.Equal(body, content[:total]) {
					t.Fatalf("reply %d: %d bytes differ from the file's %d bytes", i, len(body), total)
				}
				aes := c.ConnectionState().CipherSuite == tls.TLS_AES_128_GCM_SHA256
				if got, want := srv.Counters().KernelTLS.Load() == 1, i >= 2 && aes && kernelHasTLS(); got != want {
					t.Fatalf("after reply %d the kernel encrypts: %v, want %v", i, got, want)
				}
			}
			if accepted.encryptsInProcess() {
				c.CloseWrite()
			} else if _, err := accepted.tls.Write([]byte("like the answer to a key update")); err == nil {
				t.Error("crypto/tls has written a record after the kernel took over")
			}
			if _, err := c.Read(make([]byte, 1)); err != io.EOF {
				t.Errorf("the connection ends with %v", err)
			}
		})
	}
}
