package main

import (
	"net"
	"slices"
	"sync"
	"time"
)

// direction is the way that bytes take through a relay.
type direction int

const (
	requests direction = iota
	answers
)

// relay is the network between the clients and one broker. The broker advertises the relay's address. Dropped packets
// would arrive later, because TCP repeats them; a relay can lose them for good. It does not read the bytes, so TLS works.
type relay struct {
	listener net.Listener
	broker   string // the address of the broker's listener for clients

	mu       sync.Mutex // guards the fields below, and link.due
	released *sync.Cond
	held     [2]bool // by direction
	refusing bool
	links    []*link
}

// link is one connection through a relay.
type link struct {
	client, broker *net.TCPConn
	due            time.Time // no request reaches the broker before this time
}

func startRelay(address, broker string) (*relay, error) {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return nil, err
	}
	r := &relay{listener: listener, broker: broker}
	r.released = sync.NewCond(&r.mu)
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			go r.serve(client.(*net.TCPConn))
		}
	}()
	return r, nil
}

func (r *relay) address() string { return r.listener.Addr().String() }

// serve forwards the bytes of a connection until the broker closes it.
func (r *relay) serve(client *net.TCPConn) {
	defer client.Close()
	broker, err := net.Dial("tcp", r.broker)
	if err != nil {
		return
	}
	defer broker.Close()
	l := &link{client: client, broker: broker.(*net.TCPConn)}
	if !r.add(l) {
		return
	}
	defer r.remove(l)
	go func() {
		r.forward(l, requests, l.client, l.broker)
		_ = l.broker.CloseWrite() // Close could reset the connection before the broker has read the last requests
	}()
	r.forward(l, answers, l.broker, l.client)
}

func (r *relay) add(l *link) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.refusing {
		r.links = append(r.links, l)
	}
	return !r.refusing
}

func (r *relay) remove(l *link) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.links = slices.DeleteFunc(r.links, func(other *link) bool { return other == l })
}

// forward copies bytes until their source ends. It goes on reading while the direction is held, so that the bytes
// outlive the sender's connection.
func (r *relay) forward(l *link, d direction, from, to net.Conn) {
	chunks := make(chan []byte, 1024)
	go func() {
		defer close(chunks)
		buffer := make([]byte, 32<<10)
		for {
			n, err := from.Read(buffer)
			if err != nil {
				return
			}
			chunks <- slices.Clone(buffer[:n])
		}
	}()
	for chunk := range chunks {
		time.Sleep(time.Until(r.awaitRelease(l, d)))
		_, _ = to.Write(chunk) // the receiver may be gone
	}
}

// awaitRelease waits while a direction is held, and returns the time from which its bytes may pass.
func (r *relay) awaitRelease(l *link, d direction) time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	for r.held[d] {
		r.released.Wait()
	}
	return l.due
}

// hold keeps back the bytes of one direction, until release.
func (r *relay) hold(d direction) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.held[d] = true
}

// disconnect closes the clients' ends of all connections, and refuses new connections until release. Held answers are
// lost. Held requests reach the broker after the release, and not before the given delay.
func (r *relay) disconnect(delay time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.refusing = true
	for _, l := range r.links {
		if l.due.IsZero() {
			l.due = time.Now().Add(delay)
		}
		_ = l.client.Close()
	}
}

// release ends the effects of hold and disconnect.
func (r *relay) release() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.held, r.refusing = [2]bool{}, false
	r.released.Broadcast()
}
