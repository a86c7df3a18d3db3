package nodes

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/rig/load"
	"github.com/gregorbroker/gregor/tools/admin/dial"
	"github.com/gregorbroker/gregor/tools/cli"
)

// mirrorCommand is a command in the process of the test. It is killed or frozen through its connections.
type mirrorCommand struct {
	name                string
	site                *run
	logs                *nodeLogs
	source, destination *uplink
	running             *sync.WaitGroup // has its goroutines
	requestsLeft        atomic.Int64    // it is killed when they reach 0
	killed              chan struct{}
	kill                func()

	ended chan struct{}
	err   error // valid when it has ended
}

// launch starts a command on a site, which knows the other one as "other". It is killed before the request with the
// number `lastRequest`, unless that is 0.
func (s *sites) launch(site *run, line string, lastRequest int) *mirrorCommand {
	other := s.primary
	if site == other {
		other = s.standby
	}
	ctx, cancel := context.WithCancel(context.Background())
	m := &mirrorCommand{name: fmt.Sprint("command ", s.r.ids.Add(1)), site: site, logs: s.r.logs, running: &s.commands,
		killed: make(chan struct{}), ended: make(chan struct{})}
	m.source, m.destination = &uplink{command: m}, &uplink{command: m}
	m.requestsLeft.Store(int64(lastRequest))
	m.kill = sync.OnceFunc(func() {
		close(m.killed)
		cancel()
	})
	root := &cobra.Command{SilenceErrors: true, SilenceUsage: true}
	root.AddCommand(cli.MirrorCommandWith(map[string]dial.Connection{"other": m.source.to(other)}), cli.RestoreCommand())
	root.SetArgs(strings.Fields(line))
	root.SetOut(m)
	root.SetErr(m)
	fmt.Fprintf(m, "gregor %s (on the first cluster: %v)", line, site == s.r)
	s.commands.Go(func() {
		defer close(m.ended)
		defer cancel()
		m.err = root.ExecuteContext(cli.WithConnection(ctx, m.destination.to(site)))
		fmt.Fprintf(m, "has ended with the error %v", m.err)
	})
	return m
}

// Write logs the command's output.
func (m *mirrorCommand) Write(text []byte) (int, error) {
	if line := bytes.TrimSpace(text); len(line) > 0 {
		m.logs.note(fmt.Sprintf("%s: %s", m.name, line))
	}
	return len(text), nil
}

func (m *mirrorCommand) isKilled() bool { return isClosed(m.killed) }
func (m *mirrorCommand) hasEnded() bool { return isClosed(m.ended) || m.isKilled() }

var errKilled = errors.New("the command was killed")

func (m *mirrorCommand) wait() error {
	select {
	case <-m.ended:
	case <-m.killed:
	}
	if m.isKilled() {
		return errKilled
	}
	return m.err
}

// freeze first holds the writes back, so that they arrive when the command wakes up.
func (m *mirrorCommand) freeze() {
	m.destination.hold()
	time.Sleep(1500 * time.Millisecond)
	m.source.hold()
}

// heal ends a freeze, a cut and a slow link.
func (m *mirrorCommand) heal() {
	m.source.release()
	m.destination.release()
}

func isClosed(c chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// uplink has a command's connections to one cluster.
type uplink struct {
	command *mirrorCommand
	delay   atomic.Int64 // of each request, in ns
	// isCongested delays the fetches of every second connection, so that some partitions fall behind the offsets.
	isCongested atomic.Bool
	connections atomic.Int64

	mu       sync.Mutex
	released chan struct{} // nil unless the requests are held back
}

func (u *uplink) hold() {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.released == nil {
		u.released = make(chan struct{})
	}
}

func (u *uplink) release() {
	u.delay.Store(0)
	u.isCongested.Store(false)
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.released != nil {
		close(u.released)
		u.released = nil
	}
}

func (u *uplink) isHeld() bool { return u.heldUntil() != nil }

func (u *uplink) heldUntil() chan struct{} {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.released
}

// await reports whether something may pass.
func (u *uplink) await(ctx context.Context) bool {
	if released := u.heldUntil(); released != nil {
		select {
		case <-released:
		case <-u.command.killed:
		case <-ctx.Done():
		}
	}
	return ctx.Err() == nil && !u.command.isKilled()
}

func (u *uplink) to(site *run) dial.Connection {
	dialer := site.dialer()
	dialer.Connect = func(ctx context.Context, address string) (net.Conn, error) {
		if !u.await(ctx) {
			load.Pause(ctx, time.Second) // franz-go may dial again at once
			return nil, &net.OpError{Op: "dial", Net: "tcp", Err: context.DeadlineExceeded}
		}
		nc, err := site.cluster.Dial(ctx, address)
		if err != nil {
			return nil, err
		}
		c := &uplinkConn{Conn: nc, uplink: u, isSlow: u.connections.Add(1)%2 == 0,
			written: make(chan delayedWrite, 256), closed: make(chan struct{})}
		u.command.running.Go(c.deliver)
		return c, nil
	}
	return dial.Connection{Brokers: site.addresses(), Dialer: dialer}
}

// uplinkConn also delivers what was written after the command has given up and closed it, as a socket does.
type uplinkConn struct {
	net.Conn
	uplink  *uplink
	isSlow  bool
	written chan delayedWrite
	closed  chan struct{}
	closing sync.Once
}

type delayedWrite struct {
	data []byte
	due  time.Time
}

func (c *uplinkConn) Write(data []byte) (int, error) {
	m := c.uplink.command
	if m.requestsLeft.Add(-1) == 0 {
		m.kill()
	}
	if isClosed(c.closed) {
		return 0, net.ErrClosed
	}
	delay := time.Duration(c.uplink.delay.Load())
	isFetch := len(data) > 6 && int16(binary.BigEndian.Uint16(data[4:])) == kmsg.Fetch.Int16()
	if isFetch && c.isSlow && c.uplink.isCongested.Load() {
		delay += 12 * time.Second
	}
	select {
	case c.written <- delayedWrite{bytes.Clone(data), time.Now().Add(delay)}:
		return len(data), nil
	case <-m.killed:
		return 0, net.ErrClosed
	}
}

func (c *uplinkConn) deliver() {
	defer c.Conn.Close()
	for {
		select {
		case w := <-c.written:
			c.send(w)
		case <-c.uplink.command.killed:
			return
		case <-c.closed:
			for len(c.written) > 0 {
				c.send(<-c.written)
			}
			time.Sleep(time.Second) // the broker may drop the requests of a closed connection
			return
		}
	}
}

func (c *uplinkConn) send(w delayedWrite) {
	time.Sleep(time.Until(w.due))
	if c.uplink.await(context.Background()) {
		_, _ = c.Conn.Write(w.data) // the reader gets the error too
	}
}

func (c *uplinkConn) Read(into []byte) (int, error) {
	n, err := c.Conn.Read(into)
	if isClosed(c.closed) {
		return 0, net.ErrClosed
	}
	return n, err
}

func (c *uplinkConn) SetWriteDeadline(time.Time) error { return nil }

func (c *uplinkConn) SetDeadline(t time.Time) error { return c.SetReadDeadline(t) }

func (c *uplinkConn) SetReadDeadline(t time.Time) error {
	if isClosed(c.closed) {
		t = time.Now()
	}
	return c.Conn.SetReadDeadline(t)
}

func (c *uplinkConn) Close() error {
	c.closing.Do(func() { close(c.closed) })
	return c.Conn.SetReadDeadline(time.Now())
}
