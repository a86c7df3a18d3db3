package broker

import (
	"context"
	"fmt"
	"net"
	"strconv"

	"github.com/gregorbroker/gregor/broker/api"
	"github.com/gregorbroker/gregor/broker/coord"
	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// dialBroker connects to another broker to copy partitions from it.
func (b *Broker) dialBroker(ctx context.Context, id ids.NodeID) (replica.Peer, error) {
	dial := func(ctx context.Context) (net.Conn, error) {
		b.reach.dials(id, false)
		return b.connect(ctx, id, b.fetchBuffer())
	}
	x, err := b.reach.silence(id, prop.ReplicaSocketTimeoutMs).Exchange(ctx, dial, api.FetcherClientID(b.o.ID))
	if err != nil {
		return nil, err
	}
	b.reach.reached(id)
	return x, nil
}

// fetchBuffer returns the receive buffer of a fetcher. Without the property it is 0: the system then adjusts the size, which a fixed
// one, such as Kafka's default, would prevent.
func (b *Broker) fetchBuffer() int {
	if size := prop.ReplicaSocketReceiveBufferBytes; b.o.Config.IsSet(size) {
		return int(b.o.Config.Int(size))
	}
	return 0
}

// dialCoordinator returns a function that connects to a broker for the requests of one kind of coordinator.
func (b *Broker) dialCoordinator(kind string) coord.DialPeer {
	return func(ctx context.Context, id ids.NodeID) (coord.Peer, error) {
		if id == b.o.ID { // this broker may be unable to reach its advertised address, or to log in there
			return conn.DialNode(ctx, b.o.ConnectSelf, b.clientID(kind))
		}
		dial := func(ctx context.Context) (net.Conn, error) {
			if !coord.CanDoWithout(ctx) {
				b.reach.dials(id, false)
			}
			return b.connect(ctx, id, 0)
		}
		c, err := b.reach.silence(id, prop.RequestTimeoutMs).Client(ctx, dial, b.clientID(kind))
		if err != nil {
			return nil, err
		}
		b.reach.reached(id)
		return c, nil
	}
}

func (b *Broker) clientID(kind string) string { return fmt.Sprintf("broker-%d-%s", b.o.ID, kind) }

// connect makes a connection to another broker's inter-broker listener. receiveBuffer is the size of the socket's buffer,
// in bytes; 0 = chosen by the system.
func (b *Broker) connect(ctx context.Context, id ids.NodeID, receiveBuffer int) (net.Conn, error) {
	peer := b.Image().Cluster.Broker(id)
	if peer == nil {
		return nil, fmt.Errorf("broker %d is not registered", id)
	}
	at, ok := peer.Endpoint(b.o.InterBroker)
	if !ok {
		return nil, fmt.Errorf("broker %d has no listener %s, the inter-broker listener here", id, b.o.InterBroker)
	}
	d := conn.Dialer{Security: b.o.Security, Connect: b.reach.opener(id), Timeout: ms(b.o.Config.Int(prop.ReplicaSocketTimeoutMs)), ReceiveBuffer: receiveBuffer}
	return d.Dial(ctx, net.JoinHostPort(at.Host, strconv.Itoa(int(at.Port))))
}
