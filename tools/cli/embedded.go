package cli

import (
	"context"

	"github.com/gregorbroker/gregor/tools/admin/dial"
)

type connectionKey struct{}

// WithConnection returns the context for a command that must use c. The command then ignores its flags for
// addresses, profiles and files, and leaves the signals and the terminal of the process alone.
func WithConnection(ctx context.Context, c dial.Connection) context.Context {
	return context.WithValue(ctx, connectionKey{}, c)
}

// IsEmbedded reports whether ctx comes from WithConnection.
func IsEmbedded(ctx context.Context) bool { return ctx.Value(connectionKey{}) != nil }

// given returns the connection in the context of the running command.
func (o *Options) given() (c dial.Connection, ok bool) {
	if o.cmd != nil && o.cmd.Root().Context() != nil {
		c, ok = o.cmd.Root().Context().Value(connectionKey{}).(dial.Connection)
	}
	return c, ok
}
