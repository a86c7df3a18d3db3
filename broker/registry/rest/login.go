package rest

import (
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"time"

	"github.com/gregorbroker/gregor/controller/authz"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/security/principal"
	"github.com/gregorbroker/gregor/protocol/security/sasl"
	"github.com/gregorbroker/gregor/schemas/subjects"
)

const (
	// loginLifetime is how long credentials are accepted without a new check. A check of a SCRAM password takes milliseconds.
	loginLifetime = 10 * time.Second
	maxLogins     = 10_000
)

// loginCache has the accepted values of the header Authorization, by their hashes.
type loginCache struct {
	mu    sync.Mutex
	since time.Time
	known map[[sha256.Size]byte]*sasl.Identity
}

func (l *loginCache) get(key [sha256.Size]byte, nowMs int64) *sasl.Identity {
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.since) > loginLifetime || len(l.known) >= maxLogins {
		l.since, l.known = time.Now(), map[[sha256.Size]byte]*sasl.Identity{}
	}
	if who := l.known[key]; who != nil && (who.Expires == 0 || nowMs < who.Expires) {
		return who
	}
	return nil
}

func (l *loginCache) put(key [sha256.Size]byte, who *sasl.Identity) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.known[key] = who
}

var errUnauthorized = subjects.Errorf(http.StatusUnauthorized, "Unauthorized")

// identify sets the client, as the broker's listener would.
func (c *call) identify() (err error) {
	from, _ := netip.ParseAddrPort(c.request.RemoteAddr) // only ACLs for all hosts match an invalid address
	c.client = authz.Client{Principal: principal.Anonymous, Host: from.Addr().Unmap()}
	if known, ok := c.ctx.Value(brokerClientKey{}).(BrokerClient); ok {
		return c.accept(known)
	}
	if c.Security.Sasl == nil {
		if session := c.request.TLS; session != nil && len(session.PeerCertificates) > 0 && c.Security.Identify != nil {
			if c.client.Principal, err = c.Security.Identify(session.PeerCertificates[0]); err != nil {
				return errUnauthorized
			}
		}
		return nil
	}
	header := c.request.Header.Get("Authorization")
	if header == "" {
		return errUnauthorized
	}
	key := sha256.Sum256([]byte(header))
	who := c.logins.get(key, c.Now().UnixMilli())
	if who == nil {
		if who, err = c.logIn(); err != nil {
			return err
		}
		c.logins.put(key, who)
	}
	c.client.Principal = who.Principal
	return nil
}

// logIn tries the credentials with each mechanism of the listener.
func (c *call) logIn() (who *sasl.Identity, _ error) {
	result := conn.LoginResult{Listener: c.Listener, Address: c.client.Host, Err: sasl.ErrUnknownMechanism}
	if user, _, ok := c.request.BasicAuth(); ok {
		if c.hashing.Acquire(c.ctx, 1) != nil {
			return nil, statusError(http.StatusTooManyRequests)
		}
		defer c.hashing.Release(1)
		result.Principal = principal.Principal{Type: principal.User, Name: user}
	}
	defer func() { c.Security.LoginDone(result) }()
	isBusy := false
	for _, m := range c.Security.Sasl().Mechanisms {
		for _, client := range saslClients(m.Name, c.request) {
			result.Mechanism = m.Name
			if who, result.Err = exchange(client, m.Start(rand.Reader), c.Now().UnixMilli()); result.Err == nil {
				result.Principal = who.Principal
				return who, nil
			}
			isBusy = isBusy || errors.Is(result.Err, sasl.ErrBusy)
		}
	}
	if isBusy {
		return nil, statusError(http.StatusTooManyRequests)
	}
	return nil, errUnauthorized
}

func saslClients(mechanism string, r *http.Request) []sasl.Client {
	user, password, basic := r.BasicAuth()
	scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	switch _, scram := sasl.Hashes[mechanism]; {
	case basic && scram: // a user, or else a delegation token
		return []sasl.Client{sasl.NewScramClient(mechanism, user, password, false, rand.Reader), sasl.NewScramClient(mechanism, user, password, true, rand.Reader)}
	case basic && mechanism == sasl.Plain:
		return []sasl.Client{sasl.NewPlainClient(user, password)}
	case strings.EqualFold(scheme, "Bearer") && mechanism == sasl.OAuthBearer:
		return []sasl.Client{sasl.NewOAuthBearerClient(strings.TrimSpace(token))}
	}
	return nil
}

// exchange runs both sides of a mechanism.
func exchange(client sasl.Client, server sasl.Exchange, nowMs int64) (who *sasl.Identity, err error) {
	var message []byte
	for who == nil && err == nil {
		if message, err = client(message); message == nil {
			return nil, cmp.Or(err, errUnauthorized)
		}
		message, who, err = server.Step(nowMs, message)
	}
	return who, err
}
