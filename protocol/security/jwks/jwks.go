// Package jwks keeps the public keys of an identity provider (RFC 7517), with which the
// signatures of access tokens are checked. It fetches them at the start, at intervals, and soon
// after a token names an unknown key.
//
// Invariants:
//   - A lookup never waits for the network.
//   - Clients with invented key ids cause at most one fetch per minInterval.
//   - A failed fetch leaves the last keys in use.
package jwks

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"github.com/go-jose/go-jose/v4"
	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/internal/backoff"
	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/internal/textfile"
)

// Limits of a fetch.
const (
	fetchTimeout = 10 * time.Second
	maxBytes     = 1 << 20
	minInterval  = 10 * time.Second // the shortest time between two fetches that are caused by unknown key ids
	maxNamed     = 20               // dropped keys of one set that are logged
)

// Options are the settings of Keys.
type Options struct {
	URL string // https, http or file
	// Refresh is the time between two fetches (sasl.oauthbearer.jwks.endpoint.refresh.ms).
	Refresh time.Duration
	// Backoff is the delay after a failed fetch. It doubles with each failure, up to MaxBackoff.
	Backoff, MaxBackoff time.Duration
	// OutageWait is the time for which Open waits for the keys. If the provider is down or has not answered
	// by then, Open succeeds, and no token is valid until the keys arrive. With 0, Open fails instead.
	OutageWait time.Duration
	Client     *http.Client // nil = the system's certificates
	Logger     *zap.Logger
}

// Keys has the current keys of one identity provider.
type Keys struct {
	o       Options
	current atomic.Pointer[[]jose.JSONWebKey]
	missing chan struct{} // has an element when a token has named an unknown key
	stop    context.CancelFunc
	done    chan struct{}
	dropped []string // the dropped keys of the last fetch; used only by fetch
}

// Open fetches the keys, and refreshes them until Close is called. It fails if the provider answers
// without keys, because the URL is probably wrong.
func Open(o Options) (*Keys, error) {
	if o.Client == nil {
		o.Client = &http.Client{}
	}
	client := *o.Client
	client.Timeout = fetchTimeout
	client.CheckRedirect = followSameScheme
	o.Client = &client
	k := &Keys{o: o, missing: make(chan struct{}, 1), done: make(chan struct{})}
	k.current.Store(new([]jose.JSONWebKey))
	ctx, stop := context.WithCancel(context.Background())
	k.stop = stop
	first := make(chan error, 1)
	go k.refresh(ctx, first)
	var limit <-chan time.Time
	if o.OutageWait > 0 {
		limit = time.After(o.OutageWait)
	}
	var err error
	select {
	case err = <-first:
	case <-limit:
		err = outage{fmt.Errorf("%s has not answered within %v", o.URL, o.OutageWait)}
	}
	if _, down := errors.AsType[outage](err); down && o.OutageWait > 0 {
		o.Logger.Error("Cannot get the keys of the identity provider; access tokens are refused until it answers", zap.Error(err))
	} else if err != nil {
		k.Close()
		return nil, err
	}
	return k, nil
}

// outage is an error that can end without a change of this node's configuration.
type outage struct{ error }

// maxRedirects is Java's limit.
const maxRedirects = 20

// followSameScheme allows redirects to any server, but none between https and http, as in Java. Only the operator
// can set the first URL, so a client cannot make the node send requests (CVE-2025-27817).
func followSameScheme(next *http.Request, earlier []*http.Request) error {
	if next.URL.Scheme != earlier[0].URL.Scheme || len(earlier) > maxRedirects {
		return http.ErrUseLastResponse
	}
	next.Header.Del("Referer") // the earlier URL may have a secret in its query
	return nil
}

// Find returns the keys with the given id. If id is empty, it returns all keys.
func (k *Keys) Find(id string) (found []jose.JSONWebKey) {
	all := *k.current.Load()
	if id == "" {
		return all
	}
	for i := range all {
		if all[i].KeyID == id {
			found = append(found, all[i])
		}
	}
	if found == nil {
		select {
		case k.missing <- struct{}{}:
		default:
		}
	}
	return found
}

// Close ends the refreshes.
func (k *Keys) Close() {
	k.stop()
	<-k.done
}

// refresh fetches the keys until ctx ends. It sends the result of the first fetch to first.
func (k *Keys) refresh(ctx context.Context, first chan<- error) {
	defer close(k.done)
	failures, err := 0, k.fetch(ctx)
	if first <- err; err != nil {
		failures++
	}
	for k.wait(ctx, k.interval(failures)) {
		err := k.fetch(ctx)
		if err == nil && failures > 0 {
			k.o.Logger.Info("The identity provider's keys are available again")
		}
		if failures++; err == nil {
			failures = 0
		} else if failures == 1 && ctx.Err() == nil {
			k.o.Logger.Warn("Cannot refresh the keys of the identity provider; the last ones stay in use", zap.Error(err))
		}
	}
}

// interval returns the time until the next fetch.
func (k *Keys) interval(failures int) time.Duration {
	if failures == 0 {
		return k.o.Refresh
	}
	return backoff.Delay(k.o.Backoff, min(k.o.MaxBackoff, k.o.Refresh), failures)
}

// wait blocks until the next fetch is due. This takes the given interval, or only minInterval if a
// token has named an unknown key. The result is false after Close.
func (k *Keys) wait(ctx context.Context, interval time.Duration) bool {
	began := time.Now()
	select {
	case <-time.After(interval):
		return true
	case <-k.missing:
	case <-ctx.Done():
		return false
	}
	return sleep.For(ctx, min(interval, minInterval)-time.Since(began))
}

func (k *Keys) fetch(ctx context.Context) error {
	raw, err := k.read(ctx)
	if err != nil {
		return err
	}
	set, err := parse(raw)
	if err != nil {
		return fmt.Errorf("%s: %w", k.o.URL, err)
	}
	k.logDropped(set.dropped)
	k.current.Store(&set.keys)
	return nil
}

// logDropped logs the dropped keys that the last fetch did not have.
func (k *Keys) logDropped(dropped []droppedKey) {
	var texts []string
	for _, d := range dropped[:min(len(dropped), maxNamed)] {
		level := zap.WarnLevel
		if errors.Is(d.reason, errOtherPurpose) { // many providers publish keys for encryption too
			level = zap.InfoLevel
		}
		if texts = append(texts, d.String()); !slices.Contains(k.dropped, d.String()) {
			k.o.Logger.Log(level, "A key of the identity provider is dropped; tokens that it has signed are refused", zap.String("reason", d.String()))
		}
	}
	k.dropped = texts
}

func (k *Keys) read(ctx context.Context) ([]byte, error) {
	at, err := url.Parse(k.o.URL)
	if err != nil {
		return nil, err
	}
	if at.Scheme == "file" {
		return os.ReadFile(textfile.PathOfURL(at.Path))
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, k.o.URL, nil)
	if err != nil {
		return nil, err
	}
	resp, err := k.o.Client.Do(req)
	if _, untrusted := errors.AsType[*tls.CertificateVerificationError](err); untrusted {
		return nil, err
	} else if err != nil {
		return nil, outage{err}
	}
	defer resp.Body.Close()
	if resp.StatusCode/100 == 3 {
		return nil, fmt.Errorf("%s answers %s, but at most %d redirects are followed, and none between https and http: set the final URL", k.o.URL, resp.Status, maxRedirects)
	}
	if resp.StatusCode >= 500 || resp.StatusCode == http.StatusTooManyRequests {
		return nil, outage{fmt.Errorf("%s answers %s", k.o.URL, resp.Status)}
	}
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s answers %s", k.o.URL, resp.Status)
	}
	raw, err := io.ReadAll(io.LimitReader(resp.Body, maxBytes))
	if err != nil {
		return nil, outage{err}
	}
	return raw, nil
}
