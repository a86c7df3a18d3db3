// Package api answers the requests on controller listeners. The file table.go lists the handlers of
// all API keys. Most handlers only call a function of the package decide. A handler that does more
// usually has its own file, whose name begins with the number of the API key.
//
// conn.Server calls Server.Handle on the goroutine that reads the connection. The handler passes Raft
// requests to the quorum, and requests that change metadata to the active controller. The replies are
// sent later, from other goroutines. A request that a broker forwards for its client is wrapped in an
// Envelope and uses the same table.
//
// Invariants:
//   - Every key that apikey lists for controllers has a handler, and no other key has one.
//     New checks this.
//   - A handler never blocks.
//   - Every request gets exactly one reply, or its connection is closed.
package api

import (
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/gregorbroker/gregor/controller/active"
	"github.com/gregorbroker/gregor/controller/authz"
	"github.com/gregorbroker/gregor/controller/decide"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/liveness"
	"github.com/gregorbroker/gregor/protocol/apikey"
	"github.com/gregorbroker/gregor/protocol/configs/loglevels"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/frame"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/security/principal"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Active is implemented by this node's *active.Controller. This node need not be the active controller
// of the cluster.
type Active interface {
	Do(cmd active.Command, timeout time.Duration, reply active.Reply)
	Image() *image.Image
	Leader() ids.LeaderAndEpoch
	FollowerFetched()
}

// Quorum is this node's replica of the metadata log.
type Quorum interface {
	// Handle answers a Raft request that arrived on a listener. It calls reply exactly once.
	Handle(req kmsg.Request, listener string, reply func(kmsg.Response))
	// KRaftVersion returns the finalized level of kraft.version.
	KRaftVersion() int16
}

// HeartbeatMonitor records which connection carries a broker's heartbeats; *liveness.Monitor
// implements it.
type HeartbeatMonitor interface {
	RecordHeartbeat(l liveness.Connection, id ids.NodeID, epoch int64)
}

// DeniedFunc is called for each operation that the authorizer refuses, with the name of the resource.
type DeniedFunc func(*authz.Client, *frame.Header, kmsg.ACLOperation, kmsg.ACLResourceType, string)

// Parts holds what the handlers need.
type Parts struct {
	Node   decide.Node
	Active Active
	Quorum Quorum
	// Heartbeats may be nil.
	Heartbeats HeartbeatMonitor
	// UnstableVersions is the value of unstable.api.versions.enable.
	UnstableVersions bool
	// Authorizer returns the current access rules. It is nil if no authorizer is configured.
	Authorizer func() *authz.Rules
	// NodeUser is the name with which this node logs in to controllers with PLAIN, or "".
	NodeUser string
	// Decided is called with the result of each decision of the authorizer; it may be nil.
	Decided func(allowed bool)
	Denied  DeniedFunc // may be nil
	// Auditor records changes and refusals; it may be nil.
	Auditor Auditor
	Loggers *loglevels.Levels
}

// request is a request that was received on a connection, either directly or in an Envelope.
type request struct {
	header frame.Header
	body   kmsg.Request
	// listener is the name of the listener that received the request.
	listener string
	conn     liveness.Connection // nil for a request from an envelope
	// forwarded is set if a broker forwarded the request for its client.
	forwarded bool
	// client is the original sender of the request, even if a broker forwarded it.
	client authz.Client
	// local is set if the broker in this process sent the request for itself. If that broker forwarded a
	// client's request, local is not set.
	local   bool
	rules   *authz.Rules // nil: the client may do everything
	auditor Auditor
	denied  DeniedFunc
	decided func(allowed bool) // may be nil
	// granted are the operations that the client may perform. It is set only if the audit log may need it.
	granted []authz.Grant
	// mayDelete is passed to the decision about a request that deletes topics, see decide.Env.
	mayDelete func(topic string) bool
	// recorded is set if the auditor has recorded the change. The field needs no lock: the loop of the
	// active controller sets it first, and the goroutine that sends the reply reads it later.
	recorded bool
	image    func() *image.Image
	// overtaken reports whether the sender has given this request up, and a later one was decided. It is nil without a stamp.
	overtaken func() bool
	// reply sends the response. For each request, either reply() or refuse() is called, and only once.
	reply func(kmsg.Response)
	// refuse closes the connection, or answers the envelope with the error.
	refuse func(error)
}

// fail sends a response with an error for the whole request.
func (r *request) fail(err *decide.Error) { r.reply(errorResponse(r.body, err)) }

// handle is a function that answers one request, immediately or later.
type handle func(*request)

// Server is the conn.Handler of controller listeners.
type Server struct {
	parts                Parts
	handles              []handle // indexed by API key
	mutations            mutations
	links, registrations positions // see admit
	duplicates           *duplicates
	// configured is a cache for the result of layers().
	configured atomic.Pointer[nodeConfig]
}

// New returns a Server with the handlers of table.go.
func New(p Parts) (*Server, error) {
	s := &Server{parts: p, handles: make([]handle, len(apikey.All())), mutations: mutations{buckets: map[image.QuotaHolder]*bucket{}},
		duplicates: newDuplicates()}
	if v := p.Node.Config; v != nil {
		s.mutations.window = float64(v.Int(prop.ControllerQuotaWindowNum)) * float64(v.Int(prop.ControllerQuotaWindowSizeSeconds))
	}
	for _, r := range s.routes() {
		e, ok := apikey.Lookup(r.key)
		if !ok || !e.Served(apikey.Controller) || s.handles[r.key] != nil {
			return nil, fmt.Errorf("controller api table: %v is unknown, not served by controllers, or there twice", r.key)
		}
		s.handles[r.key] = r.handle
	}
	for _, e := range apikey.All() {
		if e.Served(apikey.Controller) && (s.handles[e.Key] == nil || permissions[e.Key] == nil) {
			return nil, fmt.Errorf("controller api table: %v is missing, or has no permission", e.Key)
		}
	}
	return s, nil
}

// Handle implements conn.Handler.
func (s *Server) Handle(c *conn.Call) {
	if !s.serves(c.Header) {
		c.Close(fmt.Errorf("%w: %v version %d", conn.ErrNotServed, c.Header.Key, c.Header.Version))
		return
	}
	body, err := c.Request()
	if err != nil {
		c.Close(err)
		return
	}
	r := &request{header: c.Header, body: body, listener: c.Listener, conn: c.Conn, image: s.parts.Active.Image, reply: c.Reply, refuse: c.Close}
	r.client.Principal = c.Principal()
	if claim := r.image().Features.GroupsClaim(); claim != "" && claim != s.parts.Node.Config.String(prop.GregorACLGroupsClaim) {
		r.client.Principal.Groups = principal.UnknownGroups // a controller serves requests even if its registration is refused
	}
	r.client.Host, r.local = hostOf(c)
	s.dispatch(r)
}

func (s *Server) serves(h frame.Header) bool {
	e, ok := apikey.Lookup(h.Key)
	return ok && e.Served(apikey.Controller) && e.Enabled(h.Version, s.parts.UnstableVersions)
}

// typed() returns a handle for a function that takes the decoded request.
func typed[R kmsg.Request](f func(*request, R)) handle {
	return func(r *request) { f(r, r.body.(R)) }
}

// command returns a handle for a request that the active controller decides.
func command[R kmsg.Request](a Active, f func(*decide.Env, R) (decide.Decision, error)) handle {
	return typed(func(r *request, body R) {
		a.Do(func(e *decide.Env) (decide.Decision, error) {
			e.Forwarded, e.MayRestore, e.MayFill = r.forwarded, r.allowsRestore, r.allowsFill
			return r.decideAndRecord(e, func() (decide.Decision, error) { return f(e, body) })
		}, timeoutOf(body), r.answer)
	})
}

// timeoutOf returns how long the client waits for the response. As in Kafka, some requests
// have a timeout field that is ignored.
func timeoutOf(body kmsg.Request) time.Duration {
	switch body.(type) {
	case *kmsg.CreateTopicsRequest, *kmsg.DeleteTopicsRequest, *kmsg.CreatePartitionsRequest, *kmsg.ElectLeadersRequest, *kmsg.AlterPartitionAssignmentsRequest:
		return time.Duration(body.(kmsg.TimeoutRequest).Timeout()) * time.Millisecond
	}
	return active.NoTimeout
}

// answer implements active.Reply.
func (r *request) answer(resp kmsg.Response, err error) {
	if err == nil {
		r.reply(resp)
		return
	}
	if r.recorded {
		r.auditor.Failed(&r.client, &r.header, err)
	}
	var known *decide.Error
	if !errors.As(err, &known) {
		known = &decide.Error{Code: kerr.UnknownServerError.Code}
	}
	if r.forwarded && known.Code == kerr.NotController.Code {
		r.refuse(known) // the broker, not its client, must look for the active controller
		return
	}
	r.fail(known)
}

// raft returns a handle for a request that the quorum answers.
func (s *Server) raft() handle {
	return func(r *request) { s.parts.Quorum.Handle(r.body, r.listener, r.reply) }
}
