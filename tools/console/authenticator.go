package console

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/singleflight"

	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/security/sasl"
	"github.com/gregorbroker/gregor/tools/admin/dial"
	"github.com/gregorbroker/gregor/tools/console/health"
)

const (
	// maxAttempts limits concurrent logins, and with that the rate of guesses and the CPU time for hashing.
	maxAttempts = 4
	// attemptWait is the time for which a login waits for the end of another one.
	attemptWait = 10 * time.Second
	// mechanismsLifetime is the time for which the list of mechanisms is kept. Brokers log each question as a failed login.
	mechanismsLifetime = 10 * time.Minute
)

var errBusy = errors.New("too many logins are in progress")

// method is a form of the login page.
type method struct {
	id, title  string
	mechanisms []string
}

// The ids of methods.
const (
	byPassword        = "password"
	byPlainPassword   = "plain"
	byAccessToken     = "token"
	byDelegationToken = "delegation"
)

// methodsFor returns the ways to log in with the mechanisms of a listener.
func methodsFor(mechanisms []string, encrypted bool) []method {
	offered := func(names ...string) []string {
		return slices.DeleteFunc(names, func(name string) bool { return !slices.Contains(mechanisms, name) })
	}
	scram, plain := offered("SCRAM-SHA-512", "SCRAM-SHA-256"), offered(sasl.Plain)
	password := scram
	if encrypted || len(scram) == 0 { // otherwise a failed SCRAM login would send the password in clear text
		password, plain = slices.Concat(scram, plain), nil
	}
	return slices.DeleteFunc([]method{{byPassword, "Password", password}, {byPlainPassword, "PLAIN", plain},
		{byAccessToken, "Access token", offered(sasl.OAuthBearer)}, {byDelegationToken, "Delegation token", scram},
	}, func(m method) bool { return len(m.mechanisms) == 0 })
}

// credentials are the input of a login. They must not be printed.
type credentials struct {
	method       string
	name, secret string // an access token has no name
	mechanism    string
}

func (c credentials) start(context.Context, string) (sasl.Client, error) {
	switch c.mechanism {
	case sasl.Plain:
		return sasl.NewPlainClient(c.name, c.secret), nil
	case sasl.OAuthBearer:
		return sasl.NewOAuthBearerClient(c.secret), nil
	}
	return sasl.NewScramClient(c.mechanism, c.name, c.secret, c.method == byDelegationToken, rand.Reader), nil
}

// authorization returns the login as a header for the cluster's schema registry.
func (c credentials) authorization(context.Context) (string, error) {
	if c.method == byAccessToken {
		return "Bearer " + c.secret, nil
	}
	return dial.BasicAuthorization(c.name + ":" + c.secret), nil
}

// userName returns the name for pages and the log. No request returns a client's principal, so the name is only a label.
func (c credentials) userName() string {
	switch c.method {
	case byDelegationToken:
		return "token " + c.name
	case byAccessToken:
		var claims struct{ Sub string }
		if parts := strings.Split(c.secret, "."); len(parts) == 3 {
			payload, _ := base64.RawURLEncoding.DecodeString(parts[1]) // without a subject, the name is the general one
			_ = json.Unmarshal(payload, &claims)
		}
		return cmp.Or(claims.Sub, "access token")
	}
	return c.name
}

// isRefusal reports whether the cluster has answered, and does not accept the credentials.
func isRefusal(err error) bool {
	return errors.Is(err, kerr.SaslAuthenticationFailed) || errors.Is(err, kerr.UnsupportedSaslMechanism)
}

// authenticator asks the cluster whether credentials are valid.
type authenticator struct {
	anonymous dial.Connection
	brokers   *health.Known
	attempts  chan struct{}
	broker    atomic.Uint32          // selects the address to ask first; it moves on when that one fails
	preferred atomic.Pointer[string] // the mechanism of the last login; each mechanism that fails is a line in the audit log
	asking    singleflight.Group
	known     atomic.Pointer[knownMethods]
}

type knownMethods struct {
	methods []method
	at      time.Time
}

func newAuthenticator(c dial.Connection, mechanism string, brokers *health.Known) *authenticator {
	dialer := *c.Dialer
	if dialer.Security = new(conn.Security); usesTLS(c) {
		dialer.Security.ClientTLS = c.Dialer.Security.ClientTLS
	}
	a := &authenticator{anonymous: dial.Connection{Brokers: c.Brokers, Dialer: &dialer, Registry: c.Registry}, brokers: brokers, attempts: make(chan struct{}, maxAttempts)}
	a.preferred.Store(&mechanism)
	return a
}

// methods returns the ways to log in, of which there is at least one.
func (a *authenticator) methods(ctx context.Context) ([]method, error) {
	if k := a.known.Load(); k != nil && time.Since(k.at) < mechanismsLifetime {
		return k.methods, nil
	}
	select {
	case result := <-a.asking.DoChan("", func() (any, error) { return a.askMethods(context.WithoutCancel(ctx)) }):
		return result.Val.([]method), result.Err
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

func (a *authenticator) askMethods(ctx context.Context) ([]method, error) {
	var answer *kmsg.SASLHandshakeResponse
	err := a.connect(ctx, a.anonymous.Dialer, func(nc net.Conn) error {
		ctx, cancel := context.WithTimeout(ctx, a.anonymous.Dialer.Timeout)
		defer cancel()
		resp, err := conn.NewExchange(nc, "gregor-console").Do(ctx, &kmsg.SASLHandshakeRequest{Version: 1}) // it names no mechanism
		answer, _ = resp.(*kmsg.SASLHandshakeResponse)
		return err
	})
	if err != nil {
		return nil, err
	}
	if answer.ErrorCode != kerr.UnsupportedSaslMechanism.Code {
		return nil, fmt.Errorf("%s has no authentication: use a listener with SASL",
			strings.Join(a.anonymous.Brokers, ","))
	}
	methods := methodsFor(answer.SupportedMechanisms, usesTLS(a.anonymous))
	if len(methods) == 0 {
		return nil, errNoMethod(strings.Join(a.anonymous.Brokers, ","), answer.SupportedMechanisms)
	}
	a.known.Store(&knownMethods{methods, time.Now()})
	return methods, nil
}

func errNoMethod(listener string, mechanisms []string) error {
	return fmt.Errorf("%s offers only %s, and a browser has no Kerberos ticket to pass on: add SCRAM-SHA-512, PLAIN or OAUTHBEARER to its sasl.enabled.mechanisms",
		listener, strings.Join(mechanisms, ", "))
}

// logIn returns the credentials with the first mechanism with which the cluster accepts them. A user may have a
// password for only one of the mechanisms.
func (a *authenticator) logIn(ctx context.Context, c credentials, mechanisms []string) (_ credentials, err error) {
	select {
	case a.attempts <- struct{}{}:
		defer func() { <-a.attempts }()
	case <-time.After(attemptWait):
		return c, errBusy
	case <-ctx.Done():
		return c, errBusy
	}
	if i := slices.Index(mechanisms, *a.preferred.Load()); i > 0 {
		mechanisms = slices.Concat(mechanisms[i:i+1], mechanisms[:i], mechanisms[i+1:])
	}
	for _, mechanism := range mechanisms {
		c.mechanism = mechanism
		if err = a.verify(ctx, c); err == nil && c.method == byPassword {
			a.preferred.Store(&mechanism)
		} else if errors.Is(err, kerr.UnsupportedSaslMechanism) {
			a.known.Store(nil)
		}
		if !isRefusal(err) {
			break
		}
	}
	return c, err
}

// verify logs in on a new connection.
func (a *authenticator) verify(ctx context.Context, c credentials) error {
	return a.connect(ctx, a.connection(c, func() {}).Dialer, func(net.Conn) error { return nil })
}

// connection returns a user's way to the cluster. It calls refused whenever a broker does not accept the credentials.
func (a *authenticator) connection(c credentials, refused func()) dial.Connection {
	login, dialer := &conn.ClientLogin{Mechanism: c.mechanism, Start: c.start}, *a.anonymous.Dialer
	dialer.Security = &conn.Security{ClientTLS: dialer.Security.ClientTLS, Login: func(ctx context.Context, nc net.Conn, host string) (net.Conn, error) {
		nc, err := login.LogIn(ctx, nc, host)
		if isRefusal(err) {
			refused()
		}
		return nc, err
	}}
	registry := a.anonymous.Registry
	registry.ClusterLogin = c.authorization
	return dial.Connection{Brokers: a.anonymous.Brokers, Dialer: &dialer, Registry: registry}
}

// connect calls use with a connection to the first known address that answers.
func (a *authenticator) connect(ctx context.Context, d *conn.Dialer, use func(net.Conn) error) error {
	var failures []string
	brokers, first := a.brokers.Addresses(a.anonymous.Brokers), a.broker.Load()
	for i := first; i < first+uint32(len(brokers)) && ctx.Err() == nil; i++ {
		address := brokers[i%uint32(len(brokers))]
		nc, err := d.Dial(ctx, address)
		if err == nil {
			err = use(nc)
			nc.Close()
		}
		if err == nil || isRefusal(err) {
			return err
		}
		a.broker.CompareAndSwap(i, i+1)
		problem, fix := dial.Explain(ctx, d, address, err)
		failures = append(failures, fmt.Sprintf("%s: %s. %s", address, problem, fix))
	}
	if len(failures) == 0 {
		return context.Cause(ctx)
	}
	return errors.New(strings.Join(failures, "; "))
}
