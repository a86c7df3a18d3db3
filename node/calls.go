package node

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/broker"
	"github.com/gregorbroker/gregor/broker/api"
	"github.com/gregorbroker/gregor/node/config"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/extensions"
)

// nodeCall is a call that the node answers itself, because it needs more than the broker or the controller.
type nodeCall[Q any] = api.Incoming[Q, extensions.Services]

// serveNodeCall registers a call whose refusal is an answer too.
func serveNodeCall[Q any](d *api.Calls, call extensions.Call[Q, extensions.Services], handle func(nodeCall[Q]),
	refusal func(*conn.Call) extensions.Services) {
	api.ServeWith(d, call, api.CallHandler[Q, extensions.Services]{
		Handle: handle,
		Refuse: func(in nodeCall[Q], _ *kerr.Error) { in.Answer(refusal(in.Call)) },
	})
}

// forbidden returns a function that builds the base answer with the field Forbidden set.
func forbidden(base func(*conn.Call) extensions.Services) func(*conn.Call) extensions.Services {
	return func(c *conn.Call) extensions.Services {
		answer := base(c)
		answer.Forbidden = true
		return answer
	}
}

// controllerCalls is the handler of the controller's listeners. It passes on all requests that carry no call.
type controllerCalls struct {
	calls *api.Calls
	next  conn.Handler
}

// Handle implements conn.Handler.
func (h controllerCalls) Handle(c *conn.Call) {
	if isCall := h.calls.Dispatch(c); !isCall {
		h.next.Handle(c)
	}
}

// services answers the calls about the other servers of a broker's node.
type services struct {
	cfg             *config.Node
	broker          *broker.Broker
	listeners       *brokerListeners
	registryStreams *conn.MemoryListener // nil without a registry
	authorizer      *api.Authorizer      // may be nil
	killed          context.Context
}

func (s *services) serveCalls(d *api.Calls) {
	api.Serve(d, extensions.FindRegistry, func(in nodeCall[extensions.None]) { in.Answer(s.offer(in.Call)) })
	api.Serve(d, extensions.SwitchToRegistry, s.switchToRegistry)
	serveNodeCall(d, extensions.SwitchToListener, s.switchToListener, s.offer)
	serveNodeCall(d, extensions.CheckRegistry, s.checkRegistry, s.offer)
	serveNodeCall(d, extensions.GetUsage, s.getUsage, forbidden(s.offer))
	api.Serve(d, extensions.GetOwnUsage, s.getOwnUsage)
	api.Serve(d, extensions.ListLagging, s.listLagging)
	api.Serve(d, extensions.GetLagHistory, s.getLagHistory)
	api.Serve(d, extensions.ListHiddenQueues, s.listHiddenQueues)
	api.Serve(d, extensions.GetTopicRoles, s.getTopicRoles)
}

// offer returns the part that all these answers share.
func (s *services) offer(c *conn.Call) extensions.Services {
	out := extensions.Services{Registry: s.cfg.Registry.URL()}
	out.ReadOnly = out.Registry != "" && !s.cfg.RegistryAccepts(c.Listener, hostOf(c.Conn.RemoteAddr()).IsLoopback())
	return out
}

func (s *services) switchToRegistry(in nodeCall[extensions.None]) {
	out := s.offer(in.Call)
	if out.Registry == "" {
		in.Answer(out)
		return
	}
	out.Switched = true
	in.Switch(in.Response(out), func(stream *conn.SwitchedConn) {
		if s.registryStreams.Offer(s.killed, &registryStream{stream, out.ReadOnly}) != nil {
			stream.Close()
		}
	})
}

func (s *services) switchToListener(in nodeCall[extensions.ListenerRequest]) {
	out := s.offer(in.Call)
	if !s.mayRelay(in) {
		in.Answer(out)
		return
	}
	out.Switched = true
	// The stream keeps nothing of the broker's login: the listener sees a new client from the same address.
	in.Switch(in.Response(out), func(stream *conn.SwitchedConn) {
		_ = s.listeners.server.Adopt(in.Asked.Listener, stream) // the client sees the closed connection
	})
}

// mayRelay reports whether the other broker may pass a connection to the listener that it names.
func (s *services) mayRelay(in nodeCall[extensions.ListenerRequest]) bool {
	if in.Listener != s.cfg.InterBroker || in.Asked.Node != s.cfg.ID {
		return false
	}
	v := s.broker.Config().Now()
	listeners, _ := s.listeners.listenersIn(v)
	return slices.ContainsFunc(listeners, func(e configs.Endpoint) bool {
		return e.Name == in.Asked.Listener && (api.ClientOf(in.Call).Host.IsLoopback() || !config.TrustsMachine(v, e))
	})
}

func (s *services) checkRegistry(in nodeCall[extensions.None]) {
	out := s.offer(in.Call)
	go func() {
		out.Health = new(s.broker.Schemas().Check(context.Background()))
		in.Answer(out)
	}()
}

func (s *services) getUsage(in nodeCall[extensions.UsageRequest]) {
	out := s.offer(in.Call)
	out.Usage = s.usage(new(api.ClientOf(in.Call)), in.Asked)
	in.Answer(out)
}

func (s *services) getOwnUsage(in api.Incoming[extensions.UsageRequest, []extensions.UsagePeriod]) {
	client := new(api.ClientOf(in.Call))
	in.Answer(ownRows(client, s.usage(client, in.Asked)))
}

func (s *services) getLagHistory(in api.Incoming[string, []extensions.LagSample]) {
	client := new(api.ClientOf(in.Call))
	if !mayDescribe(s.authorizer, client, kmsg.ACLResourceTypeGroup, in.Asked) {
		in.Answer(nil)
		return
	}
	isVisible := func(topic string) bool { return mayDescribe(s.authorizer, client, kmsg.ACLResourceTypeTopic, topic) }
	in.Answer(s.broker.LagHistory(in.Asked, isVisible))
}

func (s *services) listLagging(in api.Incoming[extensions.None, []extensions.LaggingGroup]) {
	client := new(api.ClientOf(in.Call))
	isVisible := func(group, topic string) bool {
		return mayDescribe(s.authorizer, client, kmsg.ACLResourceTypeGroup, group) &&
			mayDescribe(s.authorizer, client, kmsg.ACLResourceTypeTopic, topic)
	}
	go func() { in.Answer(s.broker.LaggingGroups(isVisible)) }()
}
