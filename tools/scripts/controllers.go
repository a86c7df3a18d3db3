package scripts

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/quorum"
)

// brokersOrControllers has the options of scripts that can also connect to controllers (KIP-919).
var brokersOrControllers = append([]option{
	{name: "bootstrap-controller", arg: "controller to connect to", help: "instead of --bootstrap-server: the controllers to connect to: host:port, comma separated"},
}, connection...)

// errBrokersOnly means that controllers do not answer the requests of a call.
var errBrokersOnly = errors.New("This Admin API is not yet supported when communicating directly with the controller quorum.")

// nodeKind returns the kind of nodes that the call connects to.
func (c *call) nodeKind() admin.NodeKind {
	if c.has("bootstrap-controller") {
		return admin.AllControllers
	}
	return admin.AllBrokers
}

// connect connects to the brokers or, with --bootstrap-controller, to the active controller. The caller
// must call the function `done` at the end. With --bootstrap-controller, the connection is no *kgo.Client,
// because a *kgo.Client needs brokers.
func (c *call) connect(ctx context.Context) (connection kmsg.Requestor, done func(), err error) {
	if !c.has("bootstrap-controller") {
		cl, err := c.open()
		if err != nil {
			return nil, nil, err
		}
		return cl, cl.Close, nil
	}
	first, err := c.openAt(c.value("bootstrap-controller"))
	if err != nil {
		return nil, nil, err
	}
	defer first.Close()
	address, err := quorum.ActiveController(ctx, first.SeedBrokers())
	if err != nil {
		return nil, nil, err
	}
	cl, err := c.openAt(address)
	if err != nil {
		return nil, nil, err
	}
	return cl.SeedBrokers()[0], cl.Close, nil
}

// openNode returns a client whose only seed is the broker or, with --bootstrap-controller, the controller with this id.
func (c *call) openNode(ctx context.Context, cl kmsg.Requestor, id int64) (*kgo.Client, error) {
	known, err := admin.DescribeCluster(ctx, cl, c.nodeKind())
	if err != nil {
		return nil, inJava(err)
	}
	for _, n := range known.Brokers {
		if int64(n.NodeID) == id {
			return c.openAt(net.JoinHostPort(n.Host, strconv.Itoa(int(n.Port))))
		}
	}
	return nil, fmt.Errorf("Node %d is not running. kafka-cluster.sh list-endpoints lists the nodes.", id)
}
