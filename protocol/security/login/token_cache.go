package login

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/internal/backoff"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
)

const (
	// minRenewal is the least time until a token is renewed. A provider may return the same token until it expires.
	minRenewal = time.Second
	// refusedAge is the least age at which a token is replaced because a node has refused it.
	refusedAge = 5 * time.Second
)

// renewalRules has the keys sasl.login.refresh.* and sasl.login.retry.*.
type renewalRules struct {
	factor, jitter      float64
	minPeriod, buffer   time.Duration
	backoff, maxBackoff time.Duration
}

func (s scope) renewalRules() renewalRules {
	v := s.values
	seconds := func(key prop.Int) time.Duration { return time.Duration(v.Int(specific(s, key))) * time.Second }
	ms := func(key prop.Long) time.Duration {
		return max(v.Time(specific(s, key), time.Millisecond), 10*time.Millisecond)
	}
	return renewalRules{factor: v.Double(specific(s, prop.SASLLoginRefreshWindowFactor)), jitter: v.Double(specific(s, prop.SASLLoginRefreshWindowJitter)),
		minPeriod: seconds(prop.SASLLoginRefreshMinPeriodSeconds), buffer: seconds(prop.SASLLoginRefreshBufferSeconds),
		backoff: ms(prop.SASLLoginRetryBackoffMs), maxBackoff: ms(prop.SASLLoginRetryBackoffMaxMs)}
}

// delay returns the time until the renewal of a token with the given remaining life. random is between 0 and 1.
// As in Kafka, minPeriod and buffer apply only if the life is long enough for both.
func (r renewalRules) delay(life time.Duration, random float64) time.Duration {
	d := time.Duration(float64(life) * min(r.factor+r.jitter*random, 1))
	if r.minPeriod+r.buffer <= life {
		d = min(max(d, r.minPeriod), life-r.buffer)
	}
	return max(d, minRenewal)
}

// retry returns the time until the next request after the given number of failures in a row.
func (r renewalRules) retry(failures int) time.Duration {
	return backoff.Delay(min(r.backoff, time.Hour), r.maxBackoff, failures)
}

// tokenCache keeps the access token of one login. All connections use it until it expires, so
// that they do not depend on the identity provider. At most one request to the provider runs at a time.
type tokenCache struct {
	fetch func(context.Context) (string, error)
	rules renewalRules

	mu       sync.Mutex // guards the fields below
	token    string
	fetched  time.Time
	expires  time.Time     // zero if the token does not say
	err      error         // of the last request
	failures int           // requests in a row that gave no valid token
	next     time.Time     // when the next request is due
	running  chan struct{} // closed when the request ends; nil if there is none
	log      *zap.Logger   // nil unless the token is renewed in the background
	timer    *time.Timer
}

// get returns the token. It waits for the provider only if there is no valid token.
func (c *tokenCache) get(ctx context.Context) (string, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if now := time.Now(); !now.Before(c.next) || !c.validAt(now) && c.failures == 0 {
		c.request()
	}
	if running := c.running; running != nil && !c.validAt(time.Now()) {
		c.mu.Unlock()
		select {
		case <-running:
		case <-ctx.Done():
		}
		c.mu.Lock()
	}
	switch {
	case c.validAt(time.Now()):
		return c.token, nil
	case c.err != nil:
		return "", c.err
	case ctx.Err() != nil:
		return "", errors.New("the identity provider has not answered in time")
	}
	return c.token, nil // it has expired by this node's clock, but the peer allows for a difference between clocks
}

func (c *tokenCache) validAt(now time.Time) bool {
	return c.token != "" && (c.expires.IsZero() || now.Before(c.expires))
}

// refused asks for a new token, because the provider may have withdrawn the key of the present one. The
// present token stays in use meanwhile.
func (c *tokenCache) refused() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.failures == 0 && time.Since(c.fetched) >= refusedAge {
		c.request()
	}
}

// renewInBackground gets a token now, and then a new one before each expires. With a nil logger it ends
// these renewals. Connections that log in again can still call get afterwards.
func (c *tokenCache) renewInBackground(log *zap.Logger) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.log = log
	c.schedule()
}

// schedule sets the timer for the next request. The caller holds mu.
func (c *tokenCache) schedule() {
	if c.timer != nil {
		c.timer.Stop()
	}
	if c.log == nil {
		return
	}
	c.timer = time.AfterFunc(time.Until(c.next), func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		if !time.Now().Before(c.next) { // otherwise a request has ended since the timer fired
			c.request()
		}
	})
}

// request starts a request unless one is running. The caller holds mu.
func (c *tokenCache) request() {
	if c.running != nil {
		return
	}
	c.running = make(chan struct{})
	go func() {
		token, err := c.fetch(context.Background()) // the HTTP client has a time limit
		c.mu.Lock()
		defer c.mu.Unlock()
		c.record(token, err, time.Now())
		close(c.running)
		c.running = nil
		c.schedule()
	}()
}

// record stores the result of a request, and decides when the next one is due.
func (c *tokenCache) record(token string, err error, now time.Time) {
	expires := expiryOf(token)
	expired := !expires.IsZero() && !now.Before(expires)
	if c.err = err; err == nil && !(expired && c.validAt(now)) {
		c.token, c.fetched, c.expires = token, now, expires
	}
	if expired {
		err = errors.New("the new token has expired: compare the clocks of this node and of the identity provider")
	}
	if err != nil {
		if c.failures++; c.failures == 1 && c.log != nil {
			c.log.Warn("Cannot get a valid access token; the current one remains in use until it expires",
				zap.Error(err), zap.Time("expires", c.expires))
		}
		c.next = now.Add(c.rules.retry(c.failures))
		return
	}
	if c.failures > 0 && c.log != nil {
		c.log.Info("The identity provider is issuing access tokens again", zap.Time("expires", expires))
	}
	c.failures, c.next = 0, now.Add(max(c.rules.minPeriod, minRenewal))
	if !expires.IsZero() {
		c.next = now.Add(c.rules.delay(expires.Sub(now), rand.Float64()))
	}
}

// expiryOf returns the claim exp of a JWT, or zero. The signature does not matter here.
func expiryOf(token string) time.Time {
	const latest = 1 << 33 // seconds; a time.Duration holds the time until then
	var claims struct{ Exp float64 }
	if parts := strings.Split(token, "."); len(parts) == 3 {
		if raw, err := base64.RawURLEncoding.DecodeString(strings.TrimRight(parts[1], "=")); err == nil && json.Unmarshal(raw, &claims) == nil && claims.Exp > 0 {
			return time.UnixMilli(int64(min(claims.Exp, latest) * 1000))
		}
	}
	return time.Time{}
}
