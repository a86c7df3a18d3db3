package client

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/conn"
)

// Connection is the way to a cluster for one user. The console runs commands with it, in a process that is not theirs.
type Connection struct {
	Brokers  []string
	Dialer   *conn.Dialer
	Registry Registry
}

// Open returns a client, which connects at its first request. It prints no notices.
func (c Connection) Open(more ...kgo.Opt) (*kgo.Client, error) {
	explaining := &connector{dialer: *c.Dialer, bootstrap: c.Brokers, silent: true}
	return kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(c.Brokers...), kgo.ClientID("gregor-console"), kgo.RetryTimeout(askTimeout),
		kgo.Dialer(explaining.dial), kgo.AlwaysRetryEOF()}, more...)...)
}

type connectionKey struct{}

// WithConnection returns the context for a command that must use c. The command then ignores its flags for
// addresses, profiles and files, and leaves the signals and the terminal of the process alone.
func WithConnection(ctx context.Context, c Connection) context.Context {
	return context.WithValue(ctx, connectionKey{}, c)
}

// IsEmbedded reports whether ctx comes from WithConnection.
func IsEmbedded(ctx context.Context) bool { return ctx.Value(connectionKey{}) != nil }

// given returns the connection in the context of the running command.
func (o *Options) given() (c Connection, ok bool) {
	if o.cmd != nil && o.cmd.Root().Context() != nil {
		c, ok = o.cmd.Root().Context().Value(connectionKey{}).(Connection)
	}
	return c, ok
}
