package conn

import (
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"runtime/metrics"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/gregorbroker/gregor/internal/fallback"
	"github.com/gregorbroker/gregor/internal/netpoll"
)

// netpoll.HandOff starts a goroutine.
func TestSlowSendfileHandsOffTheNetwork(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	nc, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	f, err := os.Open("sendfile_linux_test.go")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	const calls = 10
	w := rawWriter{file: int(f.Fd()), conn: new(Conn)}
	slow := netpoll.Begin(f.Fd(), 1)
	time.Sleep(time.Millisecond) // like a read that waits for the disk
	slow.End()
	created := []metrics.Sample{{Name: "/sched/goroutines-created:goroutines"}}
	metrics.Read(created)
	before := created[0].Value.Uint64()
	for range calls {
		w.left = 1
		if failed := rawOf(nc).Control(func(fd uintptr) { err = w.sendNext(int(fd)) }); failed != nil || err != nil {
			t.Fatal(failed, err)
		}
	}
	metrics.Read(created)
	if n := created[0].Value.Uint64() - before; n < calls {
		t.Errorf("%d hand-offs for %d calls", n, calls)
	}
}

func TestSocketOfASmallNodeKeepsFewUnsentBytes(t *testing.T) {
	conns := make(chan *Conn, 1)
	_, dial := serve(t, HandlerFunc(func(c *Call) {
		conns <- c.Conn
		replyWith(16<<20, new(atomic.Int64))(c)
	}), ListenerOptions{}, Options{ReplyBytes: 16 << 20})
	c := dial()
	c.Write(commit(1))
	socket := (<-conns).raw
	waitUntil(t, func() bool { return countStacks("poll.(*pollDesc).waitWrite(") > 0 })
	var unsent int
	var err error
	if failed := socket.Control(func(fd uintptr) { unsent, err = unix.IoctlGetInt(int(fd), unix.SIOCOUTQNSD) }); failed != nil || err != nil {
		t.Fatal(failed, err)
	}
	if unsent > 2*minSocketBytes { // the kernel completes its last packet
		t.Errorf("the socket has %d unsent bytes, want about %d", unsent, minSocketBytes)
	}
	readReply(t, c)
}

func TestErrorOfSendfileIsAttributed(t *testing.T) {
	good, bad := fileOfSize(t, 10, os.O_RDWR), fileOfSize(t, 10, os.O_WRONLY)
	for name, c := range map[string]struct {
		file           *os.File
		errno          unix.Errno
		kernelEncrypts bool
		ofFile         bool
	}{
		"EIO that does not repeat":         {good, unix.EIO, false, true},
		"EIO of a cipher":                  {good, unix.EIO, true, false},
		"EIO of a disk with kernel TLS":    {bad, unix.EIO, true, true},
		"timeout of a socket":              {good, unix.ETIMEDOUT, false, false},
		"timeout of a network file system": {bad, unix.ETIMEDOUT, false, true},
		"reset":                            {good, unix.ECONNRESET, false, false},
	} {
		err := Region{File: c.file}.attribute(os.NewSyscallError("sendfile", c.errno), 5, c.kernelEncrypts)
		if errors.As(err, new(*readError)) != c.ofFile || errors.As(err, new(*os.PathError)) != c.ofFile {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// unspliceableFile has the descriptor of a directory, for which sendfile returns EINVAL.
type unspliceableFile struct {
	*os.File
	dir *os.File
}

func (f unspliceableFile) Fd() uintptr { return f.dir.Fd() }

func TestRegionIsCopiedIfSendfileIsUnsupported(t *testing.T) {
	want := make([]byte, 3*copyPiece+1)
	for i := range want {
		want[i] = byte(i % 251)
	}
	f := fileOfSize(t, 0, os.O_RDWR)
	dir, err := os.Open(t.TempDir())
	if _, failed := f.Write(want); failed != nil || err != nil {
		t.Fatal(failed, err)
	}
	defer dir.Close()
	c, events := requestRegion(t, unspliceableFile{f, dir}, len(want), false)
	got := make([]byte, 8+len(want))
	if _, err := io.ReadFull(c, got); err != nil || !bytes.Equal(got[8:], want) {
		t.Errorf("the reply differs from the file: %v", err)
	}
	if err := <-events; err != nil {
		t.Errorf("the file's owner got %v", err)
	}
	if !slices.ContainsFunc(fallback.All(), func(f fallback.Fallback) bool { return f.Error == "sendfile: invalid argument" }) {
		t.Errorf("doctor gets only %v", fallback.All())
	}
}
