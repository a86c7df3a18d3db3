package ktls

import (
	"crypto/tls"
	"encoding/binary"
	"encoding/hex"
	"io"
	"net"
	"net/http/httptest"
	"slices"
	"testing"
)

// countingConn reports its writes to a Tracker.
type countingConn struct {
	net.Conn
	tracker *Tracker
	last    []byte
}

func (c *countingConn) Write(p []byte) (int, error) {
	c.tracker.Count(p)
	c.last = slices.Clone(p)
	return c.Conn.Write(p)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// serverConfig returns a configuration with the certificate of package httptest.
func serverConfig() *tls.Config {
	s := httptest.NewTLSServer(nil)
	defer s.Close()
	return &tls.Config{Certificates: s.TLS.Certificates}
}

// socketPair returns both ends of a TCP connection.
func socketPair(t *testing.T) (net.Conn, net.Conn) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer l.Close()
	dialed, err := net.Dial("tcp", l.Addr().String())
	must(t, err)
	accepted, err := l.Accept()
	must(t, err)
	t.Cleanup(func() { dialed.Close(); accepted.Close() })
	return accepted, dialed
}

// connect returns both ends of a connection after its handshake.
func connect(t *testing.T, shared, ofClient *tls.Config) (server, client *tls.Conn, socket *countingConn) {
	t.Helper()
	accepted, dialed := socketPair(t)
	config, tracker := Track(shared)
	socket = &countingConn{Conn: accepted, tracker: tracker}
	server, client = tls.Server(socket, config), tls.Client(dialed, ofClient)
	go client.Handshake()
	must(t, server.Handshake())
	return server, client, socket
}

// seal encrypts a record as the kernel does.
func seal(t *testing.T, k Key, text string, contentType byte) []byte {
	gcm, err := k.cipher()
	must(t, err)
	header := binary.BigEndian.AppendUint16([]byte{applicationData, 3, 3}, uint16(len(text)+1+gcm.Overhead()))
	return gcm.Seal(slices.Clone(header), k.nonce(), append([]byte(text), contentType), header)
}

// A client accepts a record that was encrypted with the result of NextKey. The second connection
// resumes the session of the first one.
func TestClientAcceptsTheNextKey(t *testing.T) {
	shared := serverConfig()
	ofClient := &tls.Config{InsecureSkipVerify: true, ServerName: "node", ClientSessionCache: tls.NewLRUClientSessionCache(1)}
	for i, records := range []int{1, 300} {
		server, client, socket := connect(t, shared, ofClient)
		state := server.ConnectionState()
		if state.CipherSuite == tls.TLS_CHACHA20_POLY1305_SHA256 {
			t.Skip("this processor has no AES instructions")
		}
		if state.DidResume != (i > 0) {
			t.Errorf("connection %d resumed a session: %v", i, state.DidResume)
		}
		for range records {
			_, err := server.Write([]byte("x"))
			must(t, err)
		}
		k, ok := socket.tracker.NextKey(state.CipherSuite, socket.last)
		if !ok {
			t.Fatalf("no key after %d records", records)
		}
		_, err := socket.Write(seal(t, k, "kernel", applicationData))
		must(t, err)
		got := make([]byte, records+len("kernel"))
		if _, err := io.ReadFull(client, got); err != nil || string(got[records:]) != "kernel" {
			t.Errorf("after %d records the client read %q, %v", records, got[records:], err)
		}
	}
}

func TestNoKeyUnlessItIsVerified(t *testing.T) {
	const suite, handshake = tls.TLS_AES_256_GCM_SHA384, 22
	tracker := &Tracker{secret: make([]byte, 48), records: 7}
	k, err := derive(suite, tracker.secret)
	must(t, err)
	changed, err := derive(suite, []byte("the secret after a key update"))
	must(t, err)
	data := seal(t, k, "x", applicationData)
	for name, tt := range map[string]struct {
		suite uint16
		sent  []byte
		want  bool
	}{
		"application data":   {suite, data, true},
		"no record":          {suite, nil, false},
		"half a record":      {suite, data[:10], false},
		"a key update":       {suite, append(slices.Clone(data), seal(t, k, "x", handshake)...), false},
		"after a key update": {suite, seal(t, changed, "x", applicationData), false},
		"TLS 1.2":            {tls.TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384, data, false},
		"ChaCha20":           {tls.TLS_CHACHA20_POLY1305_SHA256, data, false},
	} {
		if _, ok := tracker.NextKey(tt.suite, tt.sent); ok != tt.want {
			t.Errorf("%s: got a key: %v", name, ok)
		}
	}
}

// Go's clients choose AES-128, so AES-256 is compared with the output of `openssl kdf … TLS13-KDF`.
func TestKeyOfAES256(t *testing.T) {
	k, err := derive(tls.TLS_AES_256_GCM_SHA384, make([]byte, 48))
	must(t, err)
	if got, want := hex.EncodeToString(k.aes)+" "+hex.EncodeToString(k.iv), "f603d68cd6fccabbaa4969a9a6661434e018f296f4cd0369c934363a589a69ea f4bcc8e108ba1469728629bd"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
