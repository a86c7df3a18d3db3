package node

import (
	"context"
	"crypto/tls"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/internal/bubble"
	"github.com/gregorbroker/gregor/node/monitor"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/security/tlsconfig"
)

const (
	// certificatePeriod is the interval at which the files of key stores and trust stores are checked for
	// changes.
	certificatePeriod = 10 * time.Second
	// certificateWait is the longest time for which new metadata waits for the files of changed stores.
	certificateWait = time.Second
)

// certificates replaces the certificates of the listeners while the node runs.
type certificates struct {
	log           *zap.Logger
	nodeListeners []string            // see tlsconfig.Options
	httpPort      func() *tls.Config  // nil if the HTTP port has no TLS
	registry      *tlsconfig.Listener // nil unless the schema registry has its own stores
	readLogins    func()              // runs whenever the files are checked
	changed       func()              // runs after a listener has got new stores or revocation lists
	wake          chan struct{}       // has an element if the files must be read again
	reloading     bubble.Mutex        // held while files are read; only reload() waits for it
	listProblems  map[string][]string // the logged lines about each listener's revocation lists; guarded by reloading

	mu        sync.Mutex // guards the fields below
	listeners []*tlsconfig.Listener
	exporters []*tlsconfig.Listener // their stores come from rule files, and only their revocation lists are reloaded
	values    *configs.Values       // the configuration of the last published image
	failures  map[string]string     // the last error of a listener whose new configuration cannot be used
	// stored is the configuration that the metadata log had at the start. It replaces values until the image
	// contains the offset storedAt, because older stores may not be accepted by the quorum. Then it is nil.
	stored   *configs.Values
	storedAt ids.Offset
}

// watch checks the files regularly and after readAgain, until ctx ends.
func (c *certificates) watch(ctx context.Context) {
	tick := time.NewTicker(certificatePeriod)
	defer tick.Stop()
	for {
		select {
		case <-c.wake:
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		c.reloadUnless(ctx.Done())
	}
}

// readAgain makes watch check the files now. It does not block.
func (c *certificates) readAgain() {
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

// present returns the listeners and the configuration that they should have.
func (c *certificates) present() ([]*tlsconfig.Listener, *configs.Values) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.stored != nil {
		return slices.Clone(c.listeners), c.stored
	}
	return slices.Clone(c.listeners), c.values
}

// configure applies a new configuration.
func (c *certificates) configure(v *configs.Values) {
	c.mu.Lock()
	changed := c.stored == nil && !sameTLSKeys(c.values, v)
	c.values = v
	c.mu.Unlock()
	if changed {
		c.reloadBriefly()
	}
}

// publishAfter returns a publisher that calls first, which calls configure, and then ends the use of the
// stored configuration if the image is recent enough.
func (c *certificates) publishAfter(first image.Publisher) image.Publisher {
	return func(d *image.Delta, img *image.Image) {
		first(d, img)
		c.mu.Lock()
		reached := c.stored != nil && img.Provenance.Last.Offset >= c.storedAt
		if reached {
			c.stored = nil
		}
		c.mu.Unlock()
		if reached {
			c.reloadBriefly()
		}
	}
}

// reloadBriefly calls reload, but waits at most certificateWait for it, because a file system may hang.
func (c *certificates) reloadBriefly() {
	ctx, cancel := context.WithTimeout(context.Background(), certificateWait)
	defer cancel()
	c.reloadUnless(ctx.Done())
}

// reloadUnless calls reload, and waits for it until giveUp is closed.
func (c *certificates) reloadUnless(giveUp <-chan struct{}) {
	done := make(chan struct{})
	go func() {
		c.reload()
		close(done)
	}()
	select {
	case <-done:
	case <-giveUp:
	}
}

func sameTLSKeys(a, b *configs.Values) bool {
	of := func(v *configs.Values) map[string]string {
		props := maps.Clone(v.Props())
		maps.DeleteFunc(props, func(key, _ string) bool { return !isTLSKey(key) })
		return props
	}
	return maps.Equal(of(a), of(b))
}

// reload reads the certificates again, and uses them if they have changed.
func (c *certificates) reload() {
	c.reloading.Lock()
	defer c.reloading.Unlock()
	listeners, v := c.present()
	for _, l := range listeners {
		before := l.Server()
		listErr := c.reloadRevocations(l, v)
		changed, err := l.ReloadStores(v)
		if l.Server() != before {
			c.reviewConnections()
		}
		if c.recordResult(l.Name, errors.Join(listErr, err)) && err != nil {
			c.log.Error("Cannot use the new certificates; the current ones remain in use until they expire",
				zap.Error(err), zap.Time("expire", l.Expires()))
		}
		if changed && err != nil {
			c.log.Info("The new trust store is in use", zap.String("listener", l.Name))
		} else if changed {
			c.log.Info("New certificates are in use", zap.String("listener", l.Name), zap.Time("expire", l.Expires()))
			for _, w := range l.Warnings() {
				c.log.Warn(w)
			}
		}
	}
	for _, l := range c.exporterPorts() {
		_ = c.reloadRevocations(l, v) // it has logged the error
	}
	c.readLogins()
}

// reviewConnections also has the files read again before the review closes a connection, because they may have been
// incomplete.
func (c *certificates) reviewConnections() {
	c.changed()
	time.AfterFunc(conn.RevocationGrace*2/3, c.readAgain)
}

// watchRevocations makes reload read the revocation lists of a JMX exporter's port too.
func (c *certificates) watchRevocations(l *tlsconfig.Listener) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.exporters = append(c.exporters, l)
}

func (c *certificates) exporterPorts() []*tlsconfig.Listener {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.exporters)
}

// reloadRevocations reads a listener's revocation lists again. It logs each problem once, also if only the time has
// caused it.
func (c *certificates) reloadRevocations(l *tlsconfig.Listener, v *configs.Values) error {
	changed, err := l.ReloadRevocations(v)
	if changed {
		c.log.Info("New revocation lists are in use", zap.String("listener", l.Name))
	}
	problems := l.RevocationWarnings(time.Now())
	if err != nil {
		problems = append(problems,
			"Cannot use the new revocation lists; the current ones remain in use until they expire: "+err.Error())
	}
	for _, line := range problems {
		if !slices.Contains(c.listProblems[l.Name], line) {
			c.log.Error(line)
		}
	}
	if c.listProblems == nil {
		c.listProblems = map[string][]string{}
	}
	c.listProblems[l.Name] = problems
	return err
}

// recordResult stores the result of a listener's reload, and reports whether it is a new error.
func (c *certificates) recordResult(listener string, err error) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if err == nil {
		delete(c.failures, listener)
		return false
	}
	known := c.failures[listener] == err.Error()
	c.failures[listener] = err.Error()
	return !known
}

// refusal returns the reason why a listener does not use the certificates in its files, or "".
func (c *certificates) refusal(listener string) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.failures[listener]
}

// warnings returns one line for each part of the listeners' configurations that cannot be used.
func (c *certificates) warnings() (out []string) {
	listeners, _ := c.present()
	for _, l := range listeners {
		out = append(out, l.Warnings()...)
	}
	return append(out, c.revocationWarnings()...)
}

func (c *certificates) revocationWarnings() (out []string) {
	listeners, _ := c.present()
	for _, l := range listeners {
		out = append(out, l.RevocationWarnings(time.Now())...)
	}
	return out
}

// revocationsDue maps listeners to the expiry of a revocation list that must be replaced now, in ms since 1970.
func (c *certificates) revocationsDue() map[string]int64 {
	out := map[string]int64{}
	listeners, _ := c.present()
	for _, l := range append(listeners, c.exporterPorts()...) {
		if at := l.RevocationsDue(time.Now()); !at.IsZero() {
			out[l.Name] = at.UnixMilli()
		}
	}
	return out
}

// check returns an error if the configuration v has certificates that reload() cannot use. A wrong file
// does not prevent the change of other keys. Setting the present values again is Kafka's way to have
// the files read again.
func (c *certificates) check(v *configs.Values) error {
	listeners, now := c.present()
	unchanged := maps.Equal(now.Props(), v.Props())
	if sameTLSKeys(now, v) && !unchanged {
		return nil
	}
	for _, l := range listeners {
		if err := l.Check(v); err != nil {
			return err
		}
	}
	if unchanged {
		c.readAgain()
	}
	return nil
}

// forget ends the checks of a listener whose port was closed.
func (c *certificates) forget(listener string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.listeners = slices.DeleteFunc(c.listeners, func(l *tlsconfig.Listener) bool { return l.Name == listener })
	delete(c.failures, listener)
}

// states returns the metrics of the listeners.
func (c *certificates) states() (out []monitor.Certificate) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, l := range c.listeners {
		_, failed := c.failures[l.Name]
		out = append(out, monitor.Certificate{Listener: l.Name, Expires: l.Expires(), Refused: failed})
	}
	return out
}
