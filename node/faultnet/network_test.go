package faultnet

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"os"
	"runtime"
	"syscall"
	"testing"
	"time"

	"github.com/gregorbroker/gregor/internal/neterr"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// pair is a connection from node 1 to node 2.
type pair struct {
	net              *Network
	one, two         *Host
	address          string
	opened, accepted net.Conn
}

func newPair(t testing.TB, forClients bool) pair { return newPairOn(t, New(), forClients) }

func newPairOn(t testing.TB, n *Network, forClients bool) (p pair) {
	p.net = n
	p.one, p.two = p.net.NewHost(1), p.net.NewHost(2)
	t.Cleanup(func() {
		p.one.Close()
		p.two.Close()
		p.net.Close()
	})
	var err error
	p.address, err = p.net.Reserve(2, "127.0.0.1:0", forClients)
	must(t, err)
	port, err := p.two.Reserve(p.address, false)
	must(t, err)
	l, err := port.Listen(0)
	must(t, err)
	p.opened, err = p.one.Dial(context.Background(), p.address)
	must(t, err)
	p.accepted, err = l.Accept()
	must(t, err)
	return p
}

func wantSilence(t *testing.T, c net.Conn) {
	t.Helper()
	must(t, c.SetReadDeadline(time.Now().Add(30*time.Millisecond)))
	if n, err := c.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("read %d bytes during a cut: %v", n, err)
	}
	must(t, c.SetReadDeadline(time.Time{}))
}

func TestACutHidesDataAndCrashesUntilItEnds(t *testing.T) {
	p := newPair(t, false)
	p.net.Cut(2, 1)
	_, err := p.accepted.Write([]byte("late"))
	must(t, err)
	p.two.Close()
	wantSilence(t, p.opened)
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Millisecond)
	defer cancel()
	if _, err := p.one.Dial(ctx, p.address); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("a dial during the cut gives %v", err)
	}
	p.net.Heal()
	if got, err := io.ReadAll(p.opened); string(got) != "late" || err != nil {
		t.Errorf("read %q, %v", got, err)
	}
	if _, err := p.one.Dial(t.Context(), p.address); !neterr.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("a dial to the crashed node gives %v", err)
	}
}

func TestACloseDuringACutArrivesAfterIt(t *testing.T) {
	p := newPair(t, false)
	p.net.Cut(1, 2)
	read := make(chan error)
	go func() {
		_, err := p.opened.Read(make([]byte, 1))
		read <- err
	}()
	must(t, p.opened.Close())
	if err := <-read; !errors.Is(err, net.ErrClosed) {
		t.Errorf("the owner's read gives %v", err)
	}
	wantSilence(t, p.accepted)
	p.net.Heal()
	if _, err := p.accepted.Read(make([]byte, 1)); err != io.EOF {
		t.Errorf("the other side reads %v", err)
	}
}

func TestCutsLoseAndRepeatNoByte(t *testing.T) {
	p := newPair(t, false)
	sent := make([]byte, 16<<20)
	for i := range sent {
		sent[i] = byte(i % 251)
	}
	go func() {
		_, _ = p.opened.Write(sent) // the reader notices what is missing
		p.opened.Close()
	}()
	var got bytes.Buffer
	for err := error(nil); err == nil; {
		_, err = io.CopyN(&got, p.accepted, 300_000)
		p.net.Cut(1, 2)
		runtime.Gosched()
		p.net.Heal()
	}
	if !bytes.Equal(got.Bytes(), sent) {
		t.Errorf("got %d bytes that differ from the %d that were sent", got.Len(), len(sent))
	}
}

func TestACutFromClientsAppliesToTheRawSocket(t *testing.T) {
	p := newPair(t, true)
	raw, err := p.accepted.(*Conn).RawConn()
	must(t, err)
	calls := 0
	count := func(uintptr) bool { calls++; return true }
	must(t, raw.TryWrite(count))
	p.net.Cut(2, Clients)
	must(t, raw.TryWrite(count))
	must(t, p.accepted.SetDeadline(time.Now().Add(30*time.Millisecond)))
	for _, err := range []error{raw.Write(count), raw.Read(count)} {
		if !errors.Is(err, os.ErrDeadlineExceeded) || calls != 1 {
			t.Errorf("got %v after %d calls", err, calls)
		}
	}
}

func TestAWorkingLinkAllocatesNothing(t *testing.T) {
	p, b := newPair(t, true), make([]byte, 1)
	if n := testing.AllocsPerRun(10_000, func() {
		_, _ = p.opened.Write(b)
		_, _ = p.accepted.Read(b)
	}); n > 0 {
		t.Errorf("%v allocations", n)
	}
}
