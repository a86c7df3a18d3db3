// Package api handles the requests of broker listeners. Each request key has a numbered file. table.go
// lists the handlers, and errcode.go maps errors to Kafka's error codes. calls.go dispatches gregor's own calls.
//
// conn.Server calls Server.Handle on the goroutine that reads the connection. The table selects the
// handler by the request key. The handler decodes the request, calls the packages that it was
// constructed with, and replies, at once or later.
//
// Invariants:
//   - A handler uses only the dependencies that were passed to its constructor.
//   - There is a handler for each request key that package apikey lists for brokers. New refuses
//     a table that lacks one, or has handlers for other keys.
//   - A handler blocks only for bounded work: a disk access, or a short wait for
//     metadata.
//
// To test a change: go test -short ./broker/api ./tests/twin.
package api

import (
	"fmt"
	"strings"

	"github.com/gregorbroker/gregor/broker/forward"
	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/apikey"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Handle processes one request. It replies before it returns, or keeps the call and
// replies later.
type Handle func(*conn.Call)

// Server is the conn.Handler of broker listeners.
type Server struct {
	handles  []Handle // handles[key] is the handler of a request key
	unstable bool     // unstable.api.versions.enable

	auditor    RequestAuditor // may be nil
	calls      *Calls
	committers commitCounts
	authorizer *Authorizer // nil: clients may do everything
	image      func() *image.Image
	replicas   *replica.Manager
	groups     Groups
	deferred   deferredAppends
	referrals  *referrals
}

// New returns a server with the handlers of table.go, or an error if a part is missing.
func New(p Parts) (*Server, error) {
	if missing := p.missing(); len(missing) > 0 {
		return nil, fmt.Errorf("api: these fields of Parts are not set: %s", strings.Join(missing, ", "))
	}
	s := &Server{handles: make([]Handle, len(apikey.All())), unstable: p.UnstableVersions, authorizer: p.Authorizer, auditor: p.Auditor, replicas: p.Replicas, groups: p.Groups}
	s.image = p.Cluster.Image
	s.referrals = &referrals{node: p.Node, replicas: p.Replicas, hasLease: p.Cluster.hasLease}
	p.record, p.deferred, p.referrals = s.recordRequest, &s.deferred, s.referrals
	p.ProducerIDs = leasedProducerIDs{p.ProducerIDs, p.Cluster.hasLease}
	s.serveCalls(p)
	for _, r := range routes(p) {
		e, ok := apikey.Lookup(r.key)
		if !ok || !e.Served(apikey.Broker) || s.handles[r.key] != nil {
			return nil, fmt.Errorf("api table: %v is unknown, not served by brokers, or there twice", r.key)
		}
		if permissions[r.key] == nil {
			return nil, fmt.Errorf("api table: %v has no line in permissions.go", r.key)
		}
		s.handles[r.key] = r.handle
	}
	for _, e := range apikey.All() {
		if e.Served(apikey.Broker) && s.handles[e.Key] == nil {
			return nil, fmt.Errorf("api table: %v has no handler", e.Key)
		}
	}
	return s, nil
}

func (s *Server) serveCalls(p Parts) {
	if p.Calls == nil {
		p.Calls = NewBrokerCalls(p.Authorizer)
	}
	s.calls = p.Calls
	if s.auditor != nil {
		s.calls.recordChange = s.recordCall
	}
	serveLogCalls(&p)
	serveOwnCalls(&p)
	serveJobCalls(&p)
	serveRedrive(&p)
	serveShareCalls(&p)
}

// Handle implements conn.Handler.
func (s *Server) Handle(c *conn.Call) {
	e, ok := apikey.Lookup(c.Header.Key)
	if !ok || !e.Served(apikey.Broker) || !e.Enabled(c.Header.Version, s.unstable) {
		c.Close(fmt.Errorf("%w: %v version %d", conn.ErrNotServed, c.Header.Key, c.Header.Version))
		return
	}
	if e.Key != apikey.Produce && e.Key != apikey.Metadata {
		s.deferred.await(c.Conn, 0) // the request may depend on earlier appends, as EndTxn does
	}
	if s.referrals.observe(c) {
		defer c.Conn.CloseAfterReplies()
	}
	if isCall := s.calls.Dispatch(c); isCall {
		return
	}
	forward.Overlap(c)
	if s.auditor != nil && (changedHere[e.Key] || isAdminCommit(c)) {
		s.handleChange(c)
		return
	}
	if s.authorizer == nil || s.authorize(c, nil) {
		s.handles[e.Key](c)
	}
}

// Typed returns a Handle that decodes the request and calls f. A request that cannot be
// decoded closes the connection, as in Kafka.
func Typed[R kmsg.Request](f func(*conn.Call, R)) Handle {
	return func(c *conn.Call) {
		req, err := c.Request()
		if err != nil {
			c.Close(err)
			return
		}
		f(c, req.(R))
	}
}
