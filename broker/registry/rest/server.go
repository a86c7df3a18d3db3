// Package rest serves the REST API of Confluent's schema registry. routes.go has the table of all requests.
package rest

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/broker/registry"
	"github.com/gregorbroker/gregor/controller/authz"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/internal/fair"
	"github.com/gregorbroker/gregor/internal/semaphore"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/schemas/subjects"
)

// Options configure the API.
type Options struct {
	Store              *registry.Store
	ClusterID, Version string
	// Listener names the port in the results of logins.
	Listener string
	// Security identifies the clients. The caller applies its TLS.
	Security *conn.Security
	// Rules returns the current ACLs, or nil without an authorizer.
	Rules   func() *authz.Rules
	Auditor Auditor // may be nil
	// Denied is called for each denied operation, also without an Auditor. It may be nil.
	Denied func(c *authz.Client, request string, op kmsg.ACLOperation, t kmsg.ACLResourceType, name string)
	Now    func() time.Time
	Logger *zap.Logger
}

// Auditor records requests, which it gets as a method and a path.
type Auditor interface {
	// Change is called before a change. If it fails, the change is refused.
	Change(c *authz.Client, request string, before, after any, granted []authz.Grant) error
	Failed(c *authz.Client, request string, err error)
	Denied(c *authz.Client, request string, op kmsg.ACLOperation, t kmsg.ACLResourceType, name string, by *image.ACL)
}

// requestTimeout is longer than the election of a new leader takes, and shorter than the time for which most clients wait.
const requestTimeout = 25 * time.Second

type server struct {
	Options
	logins      loginCache
	hashing     *semaphore.Weighted // one password at a time, so that wrong ones cost at most a core
	largeBodies *fair.Budget
}

// New returns the handler of all paths.
func New(o Options) http.Handler {
	return &server{Options: o, hashing: semaphore.New(1), largeBodies: fair.NewBudget(maxLargeBodies)}
}

// call is a request that is being answered.
type call struct {
	*server
	ctx     context.Context
	request *http.Request
	query   url.Values
	path    map[string]string // the values of the route's placeholders
	context string            // of a path that begins with /contexts/NAME, as the prefix of a subject
	body    []byte
	client  authz.Client
	rules   *authz.Rules

	decision
}

// decision has the inputs and results of one run of a route's handler.
type decision struct {
	state   *subjects.State
	parser  subjects.Parser
	subject string // in its stored form
	// undecided is why a permission could not be checked. The client must try again, and not take that for a refusal.
	undecided error

	reply   any
	records []subjects.Record
	// These fields are for the audit log.
	before, after any
	granted       []authz.Grant
}

func (s *server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	closeIfExpired(r)
	ctx, cancel := context.WithTimeout(r.Context(), requestTimeout)
	defer cancel()
	c := &call{server: s, ctx: ctx, request: r, query: r.URL.Query(), rules: s.Rules()}
	mediaType, err := negotiate(r.Header)
	if err == nil {
		err = c.serve()
	}
	w.Header().Set("Content-Type", mediaType)
	w.Header().Set("X-Content-Type-Options", "nosniff")
	s.Store.CountRequest(err)
	respond(w, c.reply, err)
}

func (c *call) serve() (err error) {
	defer func() { // net/http would only close the connection
		if bug := recover(); bug != nil {
			c.Logger.Error("A schema registry request hit a bug; please report it", zap.Any("panic", bug),
				zap.Stack("stack"))
			err = statusError(http.StatusInternalServerError)
		}
	}()
	r := c.request
	// Browsers send Origin with all other methods. The registry has no pages, so even its own origin means a rebound host name.
	if r.Method != http.MethodGet && r.Method != http.MethodHead && r.Header.Get("Origin") != "" {
		return subjects.Errorf(subjects.Forbidden, "A web page may not change the registry: send the request without the header Origin.")
	}
	if err := c.identify(); err != nil {
		return err
	}
	route, err := c.findRoute()
	if err != nil {
		return err
	}
	if r.Method == http.MethodPost || r.Method == http.MethodPut {
		if r.ContentLength < 0 || r.ContentLength > smallBodyBytes {
			var held fair.Holding
			if c.largeBodies.Take(c.ctx, &held, conn.OwnerOf(c.client.Principal, r.UserAgent(), c.client.Host), 1) != nil {
				return statusError(http.StatusTooManyRequests)
			}
			defer c.largeBodies.Release(&held)
		}
		if c.body, err = readBody(r); err != nil {
			return err
		}
	}
	if err := c.decideOnCurrent(route); err != nil || len(c.records) == 0 {
		return err
	}
	return c.change(route)
}

func (c *call) decideOnCurrent(r *route) error {
	if r.needs == noState {
		return c.decide(r, nil)
	}
	if number, _ := subjects.ParseVersion(c.path["VERSION"]); r.needs == anyState && number != subjects.Latest {
		if state, err := c.Store.SyncBriefly(c.ctx); err == nil {
			return c.decide(r, state)
		}
		if state := c.Store.Known(); state != nil && c.decide(r, state) == nil {
			return nil
		}
	}
	state, err := c.Store.Sync(c.ctx)
	if err != nil {
		return err
	}
	return c.decide(r, state)
}

// decide checks the client's permission and runs the handler. It changes nothing, so it can be repeated.
func (c *call) decide(r *route, state *subjects.State) (err error) {
	parser, done := c.Store.Parser(c.ctx)
	defer done()
	c.decision = decision{state: state, parser: parser, subject: c.qualify(c.path["SCOPE"])}
	if name, ok := c.path["SUBJECT"]; ok {
		c.subject = state.ResolveAlias(c.qualify(name))
	}
	if r.operation != byHandler && !c.followsReference(r) {
		if err := c.require(r.operation, c.subject); err != nil {
			return cmp.Or(c.undecided, err)
		}
	}
	c.reply, err = r.handle(c)
	return cmp.Or(c.undecided, err)
}

// change stores the records of a decision.
func (c *call) change(r *route) error {
	if c.Auditor != nil {
		if err := c.Auditor.Change(&c.client, c.describe(), c.before, c.after, c.granted); err != nil {
			return subjects.Errorf(subjects.StoreFailed, "The change is refused, because the node cannot write its audit log.")
		}
	}
	err := c.Store.Write(c.ctx, func(state *subjects.State) (_ []subjects.Record, err error) {
		if state != c.state {
			err = c.decide(r, state)
		}
		return c.records, err
	})
	if err != nil && c.Auditor != nil {
		c.Auditor.Failed(&c.client, c.describe(), err)
	}
	return err
}

func (c *call) describe() string { return c.request.Method + " " + c.request.URL.RequestURI() }

func (c *call) qualify(subject string) string { return subjects.Qualify(subject, c.context) }

// flag returns a boolean parameter. Python's client writes True and False.
func (c *call) flag(name string) bool { return strings.EqualFold(c.query.Get(name), "true") }

func (c *call) filter() subjects.Filter {
	switch {
	case c.flag("deletedOnly"):
		return subjects.OnlyDeleted
	case c.flag("deleted"):
		return subjects.WithDeleted
	}
	return subjects.Live
}
