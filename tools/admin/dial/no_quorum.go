package dial

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/apikey"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/frame"
)

// RetryWithoutQuorum limits the retries while the controllers have no quorum. No leader or coordinator can be elected
// then, so waiting would only delay the results that exist.
const RetryWithoutQuorum = time.Second

// ErrNoQuorum is the error of a request that was not sent, so it has changed nothing.
var ErrNoQuorum = errors.New("the controllers have no quorum")

// outage keeps a command from waiting for a quorum that was missing at its start, and for the brokers that were down.
type outage struct {
	silent map[string]bool // addresses
	ended  atomic.Bool
}

// lasts reports whether the quorum is still missing. It returns false for nil.
func (o *outage) lasts() bool { return o != nil && !o.ended.Load() }

// watch ends the outage when the broker at the address reaches a controller. It runs until then, or until the process ends.
func (o *outage) watch(d *conn.Dialer, address string) {
	for {
		ctx, cancel := context.WithTimeout(context.Background(), d.Timeout)
		r := askBroker(ctx, d, address)
		cancel()
		if r.reachesController || !r.answers { // without this broker nothing is known, so the command waits as usual
			o.ended.Store(true)
			return
		}
		time.Sleep(RetryWithoutQuorum)
	}
}

// options returns the options of a client that tries all brokers quickly, and then gives up.
func (o *outage) options() []kgo.Opt {
	if !o.lasts() {
		return nil
	}
	return []kgo.Opt{
		kgo.RetryTimeoutFn(func(int16) time.Duration {
			if o.lasts() {
				return RetryWithoutQuorum
			}
			return askTimeout
		}),
		kgo.RetryBackoffFn(func(try int) time.Duration {
			if o.lasts() {
				return RetryWithoutQuorum / 20
			}
			return min(time.Duration(try)*250*time.Millisecond, 2*time.Second)
		}),
	}
}

// refuse returns an error for the address of a broker that was silent. kgo then asks another one, if the request allows that.
func (o *outage) refuse(address string) error {
	if !o.lasts() || !o.silent[address] {
		return nil
	}
	text := fmt.Sprintf("the broker at %s does not answer, and is not replaced because %v", address, ErrNoQuorum)
	return dialError{text, &net.OpError{Op: "dial", Net: "tcp", Err: ErrNoQuorum}}
}

// outageConn refuses the requests that the broker would hold for a controller. kgo writes each request with one call.
type outageConn struct {
	net.Conn
	outage *outage
}

func (c outageConn) Write(request []byte) (int, error) {
	if c.outage.lasts() && needsController(request) {
		return 0, ErrNoQuorum
	}
	return c.Conn.Write(request)
}

// needsController reports whether a broker forwards a request, which begins with its size.
func needsController(request []byte) bool {
	h, body, err := frame.ParseHeader(request[min(4, len(request)):])
	if e, _ := apikey.Lookup(h.Key); err != nil || !e.Forwardable {
		return false
	}
	req, _ := frame.DecodeRequest(h, body) // only the next case needs the body
	if r, ok := req.(*kmsg.IncrementalAlterConfigsRequest); ok {
		return slices.ContainsFunc(r.Resources, func(q kmsg.IncrementalAlterConfigsRequestResource) bool {
			return q.ResourceType != kmsg.ConfigResourceTypeBrokerLogger // a broker changes its log levels itself
		})
	}
	return true
}

// checkQuorum finds out whether the cluster has an active controller, and tells the user if not. If only the greeted
// broker lacks one, its metadata may be outdated, so the command starts at another broker.
func (c *connector) checkQuorum(ctx context.Context, g *greeting) {
	found := FindController(ctx, &c.dialer, g.address, g.exchange, g.brokers)
	switch {
	case found.Via == g.address || ctx.Err() != nil:
	case found.Via != "":
		c.seeds = []string{found.Via}
		c.o.Notice("the broker at %s reaches no controller, so %s is asked instead; run 'gregor doctor'", g.address, found.Via)
	default:
		c.seeds, c.outage = []string{g.address}, &outage{silent: found.Silent}
		go c.outage.watch(&c.dialer, g.address)
		c.o.Notice("%v, or no broker reaches them: nothing can be changed, and leaders and replicas are shown as last known. "+
			"Start a majority of the controllers, or run 'gregor doctor'", ErrNoQuorum)
	}
}
