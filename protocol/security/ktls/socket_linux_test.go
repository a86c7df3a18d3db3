package ktls

import (
	"bytes"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"syscall"
	"testing"
)

// The kernel writes the same records as Go's AES-GCM, for both key sizes.
func TestKernelTLSRecords(t *testing.T) {
	for _, suite := range []uint16{tls.TLS_AES_128_GCM_SHA256, tls.TLS_AES_256_GCM_SHA384} {
		sender, receiver := socketPair(t)
		socket, err := sender.(*net.TCPConn).SyscallConn()
		must(t, err)
		k, err := derive(suite, make([]byte, 48))
		must(t, err)
		k.sequence = 1<<32 - 1
		if err = Start(socket, k); errors.Is(err, syscall.ENOENT) || errors.Is(err, syscall.ENOPROTOOPT) {
			t.Skip("this kernel has no TLS; `make ktls` runs the test on another kernel")
		}
		must(t, err)
		_, err = sender.Write([]byte("records"))
		must(t, err)
		NotifyClose(socket)
		sender.Close()

		const alert = 21
		want := seal(t, k, "records", applicationData)
		k.sequence++
		want = append(want, seal(t, k, "\x01\x00", alert)...)
		if got, err := io.ReadAll(receiver); err != nil || !bytes.Equal(got, want) {
			t.Errorf("%s: got %x, %v; want %x", tls.CipherSuiteName(suite), got, err, want)
		}
	}
}
