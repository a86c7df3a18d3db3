package quorum

import (
	"context"
	"errors"
	"net"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin"
)

var (
	errNoActiveController = errors.New("this controller knows no active controller: start a majority of the controllers, " +
		"or try again; if most are lost, run gregor quorum recover")
	errMayNotAskControllers = &admin.Error{
		Err:     kerr.ClusterAuthorizationFailed,
		Message: "(a controller answers only users with ALTER on the cluster, so others must ask a broker)",
	}
)

// ActiveController returns the address of the active controller. It asks one controller after the other until one knows it.
func ActiveController(ctx context.Context, controllers []*kgo.Broker) (string, error) {
	var failure error
	for _, controller := range controllers {
		known, err := admin.DescribeCluster(ctx, controller, admin.AllControllers)
		if err != nil {
			if failure == nil {
				failure = err
			}
			continue
		}
		for _, n := range known.Brokers {
			if n.NodeID == known.ControllerID {
				return net.JoinHostPort(n.Host, strconv.Itoa(int(n.Port))), nil
			}
		}
		failure = errNoActiveController
	}
	return "", failure
}

// Connection sends requests to the active controller: through a broker, or directly if the bootstrap servers are
// controllers (KIP-919). It is not safe for concurrent use.
type Connection struct {
	bootstrap *kgo.Client
	isDirect  bool
	open      func(...kgo.Opt) (*kgo.Client, error)
	active    *kgo.Client // of a direct connection; nil until a request has looked for the active controller
}

// Connect finds out whether the bootstrap servers of a client are controllers. The function open returns further
// clients with the same login. The caller must close the result.
func Connect(ctx context.Context, bootstrap *kgo.Client, open func(...kgo.Opt) (*kgo.Client, error)) *Connection {
	c := &Connection{bootstrap: bootstrap, open: open}
	for _, seed := range bootstrap.SeedBrokers() {
		if versions, err := admin.Versions(ctx, seed); err == nil {
			c.isDirect = admin.Serves(versions, kmsg.Vote)
			break
		}
	}
	return c
}

// Request implements kmsg.Requestor.
func (c *Connection) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	if !c.isDirect {
		return c.bootstrap.Request(ctx, req)
	}
	if c.active == nil {
		address, err := ActiveController(ctx, c.bootstrap.SeedBrokers())
		if errors.Is(err, kerr.ClusterAuthorizationFailed) {
			return nil, errMayNotAskControllers
		} else if err != nil {
			return nil, err
		}
		if c.active, err = c.open(kgo.SeedBrokers(address)); err != nil {
			return nil, err
		}
	}
	return c.active.SeedBrokers()[0].Request(ctx, req)
}

// Close ends a direct connection. A later request looks for the active controller again.
func (c *Connection) Close() {
	if c.active != nil {
		c.active.Close()
		c.active = nil
	}
}

// checkMayAlter refuses a user who may not change the voters, so that a dry run and a long wait do not hide that.
// A controller refuses such a user at the first request. After any other failure, the change itself shows the answer.
func (c *Connection) checkMayAlter(ctx context.Context) error {
	if c.isDirect {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	allowed, err := admin.ClusterOperations(ctx, c)
	if err == nil && allowed >= 0 && allowed&(1<<kmsg.ACLOperationAlter) == 0 {
		return kerr.ClusterAuthorizationFailed
	}
	return nil
}

// describe returns the state with the registered controllers, if the active controller reveals them.
func (c *Connection) describe(ctx context.Context) (*State, error) {
	req := Request()
	extensions.ControllersTag.Ask(&req.UnknownTags)
	s, err := ask(ctx, c, req)
	if err != nil || s.controllers != nil || !c.isDirect {
		return s, err
	}
	// Apache Kafka lists the controllers only here, without the name of the listener.
	known, err := admin.DescribeCluster(ctx, c, admin.AllControllers)
	if err != nil {
		return nil, err
	}
	s.controllers = map[ids.NodeID][]extensions.Listener{}
	leader, _ := s.voter(s.Leader)
	for _, n := range known.Brokers {
		address := net.JoinHostPort(n.Host, strconv.Itoa(int(n.Port)))
		if n.NodeID == s.Leader && address != leader.Address { // this is not the listener of the quorum
			s.controllers = nil
			break
		}
		s.controllers[ids.NodeID(n.NodeID)] = []extensions.Listener{{Name: leader.Listener, Host: n.Host, Port: uint16(n.Port)}}
	}
	return s, nil
}
