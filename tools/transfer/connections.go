package transfer

import (
	"cmp"
	"context"
	"fmt"
	"net"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/tools/admin"
)

// connections has the links of one goroutine, by broker.
type connections struct {
	cl       *kgo.Client
	dialer   *conn.Dialer
	clientID string
	links    map[int32]*Link
}

// send returns a response that is valid until the next call.
func (c *connections) send(ctx context.Context, broker int32, req kmsg.Request) (kmsg.Response, error) {
	if c.links[broker] == nil {
		address, err := c.addressOf(ctx, broker)
		if err != nil {
			return nil, err
		}
		c.links[broker] = &Link{Dialer: c.dialer, Address: address, ClientID: c.clientID}
	}
	resp, err := c.links[broker].Send(ctx, req)
	if err != nil {
		delete(c.links, broker) // the broker may return at another address
	}
	return resp, err
}

func (c *connections) addressOf(ctx context.Context, broker int32) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, RequestTimeout)
	defer cancel()
	cluster, err := admin.Brokers(ctx, c.cl)
	for _, b := range cluster.Brokers {
		if b.NodeID == broker {
			return net.JoinHostPort(b.Host, fmt.Sprint(b.Port)), nil
		}
	}
	return "", cmp.Or[error](err, kerr.LeaderNotAvailable)
}

func (c *connections) close() {
	for _, link := range c.links {
		link.Close()
	}
}
