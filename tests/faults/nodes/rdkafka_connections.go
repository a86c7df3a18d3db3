package nodes

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"io"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/security/sasl"
	"github.com/gregorbroker/gregor/tests/rig/load"
)

// eventLoop runs the callbacks of one client on the goroutine that calls runUntil.
type eventLoop struct {
	ctx    context.Context
	events chan func()
}

func (l *eventLoop) post(f func()) {
	select {
	case l.events <- f:
	case <-l.ctx.Done():
	}
}

func (l *eventLoop) after(d time.Duration, f func()) *time.Timer {
	return time.AfterFunc(d, func() { l.post(f) })
}

// route names a connection. librdkafka has a separate one for its coordinator.
type route struct {
	broker      int
	coordinator bool
}

// pipelines are the connections of a client that sends requests without waiting for answers. If one request times out, its
// connection is closed, and all requests on it fail.
type pipelines struct {
	eventLoop
	r       *run
	timeout time.Duration // socket.timeout.ms
	open    map[route]*pipeline
}

type pipeline struct {
	requests chan kmsg.Request
	waiting  []pendingCall
	answered time.Time // zero before the first answer
	close    context.CancelFunc
}

type pendingCall struct {
	req     kmsg.Request
	timeout *time.Timer
	done    func(kmsg.Response)
}

// send sends a request. It calls done with the response, or with nil after the connection has failed.
func (p *pipelines) send(to route, req kmsg.Request, done func(kmsg.Response)) {
	c := p.open[to]
	if c == nil {
		ctx, cancel := context.WithCancel(p.ctx)
		c = &pipeline{requests: make(chan kmsg.Request, 1024), close: cancel}
		p.open[to] = c
		go func() {
			p.serve(ctx, to, c)
			p.post(func() { p.fail(to, c) })
		}()
	}
	c.waiting = append(c.waiting, pendingCall{req, p.after(p.timeout, func() { p.fail(to, c) }), done})
	c.requests <- req
}

func (p *pipelines) fail(to route, c *pipeline) {
	if p.open[to] != c {
		return
	}
	delete(p.open, to)
	c.close()
	for _, call := range c.waiting {
		call.timeout.Stop()
		call.done(nil)
	}
}

// closeAll closes the connections, and calls no callback.
func (p *pipelines) closeAll() {
	for _, c := range p.open {
		c.close()
		for _, call := range c.waiting {
			call.timeout.Stop()
		}
	}
	clear(p.open)
}

// serve connects, and transfers requests and responses until the connection ends.
func (p *pipelines) serve(ctx context.Context, to route, c *pipeline) {
	nc, err := p.r.dial(ctx, "tcp", p.r.cluster.Addresses(to.broker).Client)
	if err != nil {
		return
	}
	context.AfterFunc(ctx, func() { _ = nc.Close() })
	if p.greet(ctx, nc) != nil {
		return
	}
	go func() {
		for format := kmsg.NewRequestFormatter(kmsg.FormatterClientID("rdkafka")); ; {
			select {
			case req := <-c.requests:
				_, _ = nc.Write(format.AppendRequest(nil, req, 0)) // the reader notices a failure too
			case <-ctx.Done():
				return
			}
		}
	}()
	for {
		var size uint32
		if binary.Read(nc, binary.BigEndian, &size) != nil {
			return
		}
		frame := make([]byte, size)
		if _, err := io.ReadFull(nc, frame); err != nil {
			return
		}
		p.post(func() { p.deliver(to, c, frame) })
	}
}

// greet names the client's software, and logs in.
func (p *pipelines) greet(ctx context.Context, nc net.Conn) error {
	x := conn.NewExchange(nc, "rdkafka")
	_, err := x.Do(ctx, &kmsg.ApiVersionsRequest{Version: 3, ClientSoftwareName: "librdkafka", ClientSoftwareVersion: "2.15.0"})
	if err != nil || !p.r.size.on(login) {
		return err
	}
	if _, err := x.Do(ctx, &kmsg.SASLHandshakeRequest{Version: 1, Mechanism: sasl.ScramSHA256}); err != nil {
		return err
	}
	client := sasl.NewScramClient(sasl.ScramSHA256, appUser, load.Secret, false, rand.Reader)
	for challenge := []byte(nil); ; {
		message, err := client(challenge)
		if err != nil || message == nil {
			return err
		}
		resp, err := x.Do(ctx, &kmsg.SASLAuthenticateRequest{Version: 1, SASLAuthBytes: message})
		if err != nil {
			return err
		}
		challenge = append([]byte{}, resp.(*kmsg.SASLAuthenticateResponse).SASLAuthBytes...)
	}
}

func (p *pipelines) deliver(to route, c *pipeline, frame []byte) {
	if p.open[to] != c {
		return
	}
	call := c.waiting[0]
	c.waiting, c.answered = c.waiting[1:], time.Now()
	call.timeout.Stop()
	resp, body := call.req.ResponseKind(), frame[4:]
	if resp.IsFlexible() {
		body = body[1:]
	}
	if err := resp.ReadFrom(body); err != nil {
		p.r.violate("client-error: the answer to %T: %v", call.req, err)
	}
	call.done(resp)
}

// latestBroker returns the broker that has answered last on a connection that is still open, or 0.
func (p *pipelines) latestBroker() (broker int) {
	var latest time.Time
	for to, c := range p.open {
		if !to.coordinator && c.answered.After(latest) {
			broker, latest = to.broker, c.answered
		}
	}
	return broker
}
