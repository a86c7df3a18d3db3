package cli

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/gregorbroker/gregor/tools/admin/dial"
	"github.com/gregorbroker/gregor/tools/cli/command"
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

// untilSignal returns a context that a signal ends, unless the command runs inside another program.
func untilSignal(cmd *cobra.Command) (context.Context, context.CancelFunc) {
	if IsEmbedded(cmd.Context()) {
		return context.WithCancel(cmd.Context())
	}
	return command.UntilSignal(cmd.Context())
}
