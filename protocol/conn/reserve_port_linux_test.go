package conn

import (
	"errors"
	"net"
	"testing"
)

func TestClosedPortIsFreeWhileAChildProcessHasItsDescriptor(t *testing.T) {
	first, err := Reserve("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	address := first.Addr().String()
	held, err := Reserve(address) // no other test gets the port
	if err != nil {
		t.Fatal(err)
	}
	l, err := first.Listen(0)
	if err != nil {
		t.Fatal(err)
	}
	copyOfChild, err := l.(*ownListener).File()
	if err != nil {
		t.Fatal(err)
	}
	defer copyOfChild.Close()
	accepted := make(chan error)
	go func() {
		_, err := l.Accept()
		accepted <- err
	}()
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	if err := <-accepted; !errors.Is(err, net.ErrClosed) {
		t.Errorf("Accept after Close: %v", err)
	}
	second, err := held.Listen(0)
	if err != nil {
		t.Fatal(err)
	}
	second.Close()
}
