package node

import (
	"context"
	"fmt"
	"net"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/conn/failure"
)

// askBroker sends one request of the controller to a broker's inter-broker listener.
func (n *Node) askBroker(ctx context.Context, b *image.Broker, req kmsg.Request) (kmsg.Response, error) {
	listener := n.cfg.InterBroker
	if listener == "" {
		listener, _ = n.cfg.Values.InterBrokerListener() // without a valid name no listener is found
	}
	at, found := b.Endpoint(listener)
	if !found || n.cfg.InterBroker == "" && at.SecurityProtocol != image.Plaintext {
		return nil, fmt.Errorf("controller %d cannot connect to it; in the controller's file set gregor.balance.auto.enable, "+
			"and inter.broker.listener.name with that listener's security, as on the brokers", n.cfg.ID)
	}
	peer, err := conn.DialNode(ctx, func(ctx context.Context) (net.Conn, error) {
		return n.dialBroker(ctx, advertisedBy(b, listener))
	}, "gregor-balancer")
	if err != nil {
		return nil, failure.WithFix(err)
	}
	defer peer.Close()
	return peer.Do(ctx, req)
}
