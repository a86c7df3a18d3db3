package dial

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/singleflight"

	"github.com/gregorbroker/gregor/protocol/conn"
)

// hangLifetime is the time for which the result of a probe is used.
const hangLifetime = time.Minute

// errHangs is an error of dialing, after which kgo asks another broker if the request allows that.
var errHangs = &net.OpError{Op: "dial", Net: "tcp", Err: errors.New("the broker does not answer")}

// AvoidingHungBrokers returns a connection whose clients stop waiting for a broker that hangs. Otherwise each request that
// any broker can answer, such as Metadata, would now and then go to that broker, and wait until its time limit.
//
// A broker hangs if a response takes a sixth of the dialer's timeout, and ApiVersions on a new connection takes as long.
// Its connections are then closed, and new ones fail at once until it answers again.
func (c Connection) AvoidingHungBrokers() Connection {
	d := &hangDetector{prober: conn.Dialer{Timeout: c.Dialer.Timeout / 6, Connect: c.Dialer.Connect}, hung: map[string]time.Time{}}
	if d.prober.Connect == nil {
		d.prober.Connect = conn.TCP
	}
	if c.Dialer.Security != nil { // ApiVersions needs no login
		d.prober.Security = &conn.Security{ClientTLS: c.Dialer.Security.ClientTLS}
	}
	watched := *c.Dialer
	watched.Connect = d.connect
	c.Dialer, c.Registry.Connect = &watched, d.prober.Connect // a registry does not answer ApiVersions
	return c
}

type hangDetector struct {
	prober conn.Dialer
	probes singleflight.Group // by address

	mu   sync.Mutex
	hung map[string]time.Time // the time of the last probe, by address
}

func (d *hangDetector) connect(ctx context.Context, address string) (net.Conn, error) {
	d.mu.Lock()
	hangs := time.Since(d.hung[address]) < hangLifetime
	d.mu.Unlock()
	if hangs {
		d.probe(address) // for a later request
		return nil, errHangs
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer d.watch(address, func() { cancel(errHangs) })()
	nc, err := d.prober.Connect(ctx, address)
	if err != nil && context.Cause(ctx) == errHangs {
		return nil, errHangs
	} else if err != nil {
		return nil, err
	}
	return &watchedConn{nc, d, address}, nil
}

// probe begins a probe unless one is running. The result's value reports whether the broker hangs.
func (d *hangDetector) probe(address string) <-chan singleflight.Result {
	return d.probes.DoChan(address, func() (any, error) {
		began := time.Now()
		hangs := probe(context.Background(), &d.prober, address, kmsg.NewPtrApiVersionsRequest()) == nil && time.Since(began) >= d.prober.Timeout
		d.mu.Lock()
		defer d.mu.Unlock()
		if delete(d.hung, address); hangs {
			d.hung[address] = time.Now()
		}
		return hangs, nil
	})
}

// watch calls giveUp if the broker is found to hang before stop is called.
func (d *hangDetector) watch(address string, giveUp func()) (stop func()) {
	stopped := make(chan struct{})
	timer := time.AfterFunc(d.prober.Timeout, func() {
		for {
			select {
			case <-stopped:
				return
			case result := <-d.probe(address):
				if result.Val.(bool) {
					giveUp()
					return
				}
			}
			select {
			case <-stopped:
				return
			case <-time.After(d.prober.Timeout):
			}
		}
	})
	return func() { timer.Stop(); close(stopped) }
}

// watchedConn relies on clients that read only while they expect a response.
type watchedConn struct {
	net.Conn
	detector *hangDetector
	address  string
}

func (c *watchedConn) Read(p []byte) (int, error) {
	defer c.detector.watch(c.address, func() { c.Close() })()
	return c.Conn.Read(p)
}
