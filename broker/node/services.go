package node

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/broker/node/config"
	"github.com/gregorbroker/gregor/controller/authz"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/extensions"
)

// services answers extensions.ServiceTag on one listener, and passes all other requests on. The tag is part of
// DescribeCluster and not of ApiVersions, because a listener with SASL handles only the former after the login.
type services struct {
	n        *Node
	listener configs.Endpoint
	next     conn.Handler
}

// Handle implements conn.Handler.
func (s *services) Handle(c *conn.Call) {
	if r, wanted := serviceRequest(c); r != nil {
		s.answer(c, r, wanted)
		return
	}
	s.next.Handle(c)
}

func (s *services) answer(c *conn.Call, r *kmsg.DescribeClusterRequest, wanted extensions.ServiceRequest) {
	n := s.n
	client := &authz.Client{Principal: c.Principal(), Host: hostOf(c.Conn.RemoteAddr())}
	out := extensions.Services{Registry: n.cfg.Registry.URL()}
	out.ReadOnly = out.Registry != "" && !n.cfg.RegistryAccepts(s.listener.Name, client.Host.IsLoopback())
	response := func(switched bool) kmsg.Response {
		resp := r.ResponseKind().(*kmsg.DescribeClusterResponse)
		out.Switched = switched
		extensions.ServicesTag.Set(&resp.UnknownTags, out)
		return resp
	}
	switch {
	case wanted.Listener != "" && s.mayRelay(c, client, wanted):
		// The stream keeps nothing of the broker's login: the listener sees a new client from the same address.
		c.Switch(response(true), func(stream *conn.SwitchedConn) {
			_ = n.listeners.server.Adopt(wanted.Listener, stream) // the client sees the closed connection
		})
	case wanted.Registry && out.Registry != "":
		c.Switch(response(true), func(stream *conn.SwitchedConn) {
			if n.registryStreams.Offer(n.killed, &registryStream{stream, out.ReadOnly}) != nil {
				stream.Close()
			}
		})
	case wanted.Check && n.allows(client, kmsg.ACLOperationDescribe):
		go func() {
			out.Health = new(n.broker.Schemas().Check(context.Background()))
			c.Reply(response(false))
		}()
	case wanted.Usage != nil:
		out.Forbidden = !n.allows(client, kmsg.ACLOperationDescribe)
		if !out.Forbidden {
			out.Usage = s.usage(client, *wanted.Usage)
		}
		c.Reply(response(false))
	default:
		c.Reply(response(false))
	}
}

// mayRelay reports whether the client is a broker, and may pass a connection to the listener that it names.
func (s *services) mayRelay(c *conn.Call, client *authz.Client, wanted extensions.ServiceRequest) bool {
	n := s.n
	if s.listener.Name != n.cfg.InterBroker || wanted.Node != n.cfg.ID {
		return false
	}
	if !n.allows(client, kmsg.ACLOperationClusterAction) {
		if n.audit != nil {
			n.audit.Denied(client, &c.Header, kmsg.ACLOperationClusterAction, kmsg.ACLResourceTypeCluster, authz.ClusterName, nil)
		}
		return false
	}
	v := n.broker.Config().Now()
	listeners, _ := n.listeners.listenersIn(v)
	return slices.ContainsFunc(listeners, func(e configs.Endpoint) bool {
		return e.Name == wanted.Listener && (client.Host.IsLoopback() || !config.TrustsMachine(v, e))
	})
}

func (n *Node) allows(client *authz.Client, op kmsg.ACLOperation) bool {
	z := n.authorizer
	return z == nil || z.Rules().Allows(client, op, kmsg.ACLResourceTypeCluster, authz.ClusterName)
}
