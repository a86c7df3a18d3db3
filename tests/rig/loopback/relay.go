package loopback

import (
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Direction is the way that bytes take through a Relay.
type Direction int

const (
	Requests  Direction = iota // from the client to the target
	Responses                  // from the target to the client
)

// Relay forwards connections to a target, in real or in virtual time. A test can delay, hold or lose their bytes. Dropped
// packets would arrive later, because TCP repeats them; a relay can lose them permanently. It does not parse the bytes, so
// TLS works.
type Relay struct {
	Listener net.Listener
	Target   string
	delay    time.Duration
	// BytesPerSecond limits each direction of each connection, unless it is 0.
	BytesPerSecond atomic.Int64

	mu       sync.Mutex // guards the fields below, and link.due
	released *sync.Cond
	held     [2]bool // by Direction
	refusing bool
	links    []*link
	made     int
}

// link is one connection through a relay.
type link struct {
	client, target net.Conn
	due            time.Time // no byte passes before this time
}

// StartRelay forwards the connections of a listener to the target address. The delay applies to each direction, and does
// not limit the throughput.
func StartRelay(listener net.Listener, target string, delay time.Duration) *Relay {
	r := &Relay{Listener: listener, Target: target, delay: delay}
	r.released = sync.NewCond(&r.mu)
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			go r.Serve(client)
		}
	}()
	return r
}

// Addr returns the address at which clients connect.
func (r *Relay) Addr() string { return r.Listener.Addr().String() }

// Serve forwards the bytes of a connection until the target closes it.
func (r *Relay) Serve(client net.Conn) {
	defer client.Close()
	target, err := Dial(r.Target)
	if err != nil {
		return
	}
	defer target.Close()
	l := &link{client: client, target: target}
	if !r.add(l) {
		return
	}
	defer r.remove(l)
	go func() {
		r.forward(l, Requests, client, target)
		if socket, ok := target.(*net.TCPConn); ok {
			_ = socket.CloseWrite() // Close could reset the connection before the target has read the last requests
		} else {
			target.Close()
		}
	}()
	r.forward(l, Responses, target, client)
}

func (r *Relay) add(l *link) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.refusing {
		r.links = append(r.links, l)
		r.made++
	}
	return !r.refusing
}

func (r *Relay) remove(l *link) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.links = slices.DeleteFunc(r.links, func(other *link) bool { return other == l })
}

// chunk is the result of one read.
type chunk struct {
	data [128 << 10]byte
	n    int
	due  time.Time
}

// chunks avoids allocations, because the relays of a benchmark share the CPU with the measured nodes.
var chunks = sync.Pool{New: func() any { return new(chunk) }}

// forward copies bytes until their source ends. It goes on reading while the direction is held, so that the bytes
// outlive the sender's connection.
func (r *Relay) forward(l *link, d Direction, from, to net.Conn) {
	queue := make(chan *chunk, 1024)
	go func() {
		defer close(queue)
		for err := error(nil); err == nil; {
			c := chunks.Get().(*chunk)
			c.n, err = from.Read(c.data[:])
			c.due = time.Now().Add(r.delay)
			queue <- c
		}
	}()
	for c := range queue {
		time.Sleep(time.Until(c.due))
		if c.n > 0 { // the end of a connection is delayed, but not held
			time.Sleep(time.Until(r.awaitRelease(l, d)))
			if rate := r.BytesPerSecond.Load(); rate > 0 {
				time.Sleep(time.Duration(c.n) * time.Second / time.Duration(rate))
			}
			_, _ = to.Write(c.data[:c.n]) // the receiver may be gone
		}
		chunks.Put(c)
	}
}

// awaitRelease waits while a direction is held, and returns the time from which its bytes may pass.
func (r *Relay) awaitRelease(l *link, d Direction) time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	for r.held[d] {
		r.released.Wait()
	}
	return l.due
}

// Hold keeps back the bytes of one direction, until Release.
func (r *Relay) Hold(d Direction) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.held[d] = true
}

// Disconnect closes the clients' ends of all connections, and refuses new connections until Release. Held responses are
// lost. Held requests reach the target after the release, and not before the given delay.
func (r *Relay) Disconnect(delay time.Duration) {
	r.mu.Lock()
	r.refusing = true
	links := slices.Clone(r.links)
	for _, l := range links {
		if l.due.IsZero() {
			l.due = time.Now().Add(delay)
		}
	}
	r.mu.Unlock()
	for _, l := range links {
		l.client.Close()
	}
}

// Release ends the effects of Hold and Disconnect.
func (r *Relay) Release() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.held, r.refusing = [2]bool{}, false
	r.released.Broadcast()
}

// Cut resets both ends of all connections. It returns the number of connections that were made before.
func (r *Relay) Cut() int {
	r.mu.Lock()
	links, made := slices.Clone(r.links), r.made
	r.mu.Unlock()
	for _, l := range links {
		for _, end := range []net.Conn{l.client, l.target} {
			if socket, ok := end.(*net.TCPConn); ok {
				_ = socket.SetLinger(0) // it fails if the connection has ended
			}
		}
		l.target.Close()
		l.client.Close()
	}
	return made
}

// Made returns the number of connections that have reached the target so far.
func (r *Relay) Made() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.made
}

// Close closes the listener and resets the connections.
func (r *Relay) Close() {
	r.Listener.Close()
	r.mu.Lock()
	r.held, r.refusing = [2]bool{}, true
	r.released.Broadcast()
	r.mu.Unlock()
	r.Cut()
}
