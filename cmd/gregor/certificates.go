package main

import (
	"context"
	"os"
	"os/signal"
	"slices"
	"sync"
	"syscall"
	"time"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/cmd/gregor/monitor"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/tlsconfig"
)

// certificatePeriod is the interval at which the files of key stores and trust stores are checked for
// changes.
const certificatePeriod = 10 * time.Second

// certificates replaces the certificates of the listeners while the node runs.
type certificates struct {
	log *zap.Logger

	mu        sync.Mutex // guards the fields below
	listeners []*tlsconfig.Listener
	values    *configs.Values   // the present configuration
	failures  map[string]string // the last error of a listener whose new configuration cannot be used
}

// watch checks the files regularly, until ctx ends. If a listener in server.properties uses TLS, watch
// also checks them after SIGHUP. Otherwise this signal ends the node, see stopOnSignal.
func (c *certificates) watch(ctx context.Context, onHangup bool) {
	hangup := make(chan os.Signal, 1)
	if onHangup {
		signal.Notify(hangup, syscall.SIGHUP)
		defer signal.Stop(hangup)
	}
	tick := time.NewTicker(certificatePeriod)
	defer tick.Stop()
	for {
		select {
		case <-hangup:
			c.log.Info("SIGHUP: reading the certificates again")
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		c.reload(nil)
	}
}

// reload reads the certificates again, and uses them if they have changed. The argument v is a new
// configuration, or nil if the configuration has not changed.
func (c *certificates) reload(v *configs.Values) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if v != nil {
		c.values = v
	}
	for _, l := range c.listeners {
		changed, err := l.Reload(c.values)
		switch {
		case err != nil && c.failures[l.Name] != err.Error():
			c.failures[l.Name] = err.Error()
			c.log.Error("Cannot use the new certificates; the present ones remain in use until they expire", zap.Error(err), zap.Time("expire", l.Expires()))
		case err == nil:
			delete(c.failures, l.Name)
		}
		if changed {
			c.log.Info("New certificates are in use", zap.String("listener", l.Name), zap.Time("expire", l.Expires()))
			for _, w := range l.Warnings() {
				c.log.Warn(w)
			}
		}
	}
}

// warnings returns one line for each part of the listeners' configurations that cannot be used.
func (c *certificates) warnings() (out []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, l := range c.listeners {
		out = append(out, l.Warnings()...)
	}
	return out
}

// check returns an error if the configuration v has certificates that reload() cannot use.
func (c *certificates) check(v *configs.Values) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, l := range c.listeners {
		if err := l.Check(v); err != nil {
			return err
		}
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
