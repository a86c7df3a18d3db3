package web

import (
	"context"
	"strings"

	"github.com/gregorbroker/gregor/tools/admin/schema"
)

// OpenRegistry returns the user's client of the schema registry. It is closed when the request ends.
func (r *Request) OpenRegistry(ctx context.Context) (*schema.Registry, error) {
	registry, err := schema.Open(ctx, r.User.Connection, r.Monitor.Client)
	if err == nil {
		context.AfterFunc(r.Context(), registry.Close)
	}
	return registry, err
}

// WithRegistry adds --registry if the console uses a registry that was named.
func (c Command) WithRegistry(r *Request) Command {
	return c.Flag("registry", strings.Join(r.User.Connection.Registry.URLs, ","))
}
