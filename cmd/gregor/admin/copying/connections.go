package copying

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/cmd/gregor/admin"
	"github.com/gregorbroker/gregor/protocol/conn"
)

// fetchTimeout ends the wait for a leader that hangs.
const fetchTimeout = 30 * time.Second

// connections are those of one goroutine, by broker. Unlike kgo, they read all responses into one buffer, which halves the memory of a run.
type connections struct {
	cl     *kgo.Client
	dialer *conn.Dialer
	open   map[int32]*conn.Exchange
}

// send returns a response that is valid until the next call.
func (c *connections) send(ctx context.Context, broker int32, req kmsg.Request) (kmsg.Response, error) {
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	if c.open[broker] == nil {
		x, err := c.dial(ctx, broker)
		if err != nil {
			return nil, err
		}
		c.open[broker] = x
	}
	resp, err := c.open[broker].Do(ctx, req)
	if err != nil {
		c.open[broker].Close()
		delete(c.open, broker)
	}
	return resp, err
}

func (c *connections) dial(ctx context.Context, broker int32) (*conn.Exchange, error) {
	cluster, err := admin.Brokers(ctx, c.cl)
	for _, b := range cluster.Brokers {
		if b.NodeID == broker {
			nc, err := c.dialer.Dial(ctx, net.JoinHostPort(b.Host, fmt.Sprint(b.Port)))
			if err != nil {
				return nil, err
			}
			return conn.NewNodeExchange(ctx, nc, "gregor-backup")
		}
	}
	return nil, cmp.Or[error](err, kerr.LeaderNotAvailable)
}

func (c *connections) close() {
	for _, x := range c.open {
		x.Close()
	}
}
