package rest

import (
	"context"
	"net/http"

	"github.com/gregorbroker/gregor/protocol/security/principal"
	"github.com/gregorbroker/gregor/schemas/subjects"
)

// BrokerClient is a client that a listener of the broker has identified, and that sends HTTP on the same connection.
type BrokerClient struct {
	Principal principal.Principal
	ReadOnly  bool
	// Expired reports whether the session of its login has ended.
	Expired func() bool
}

type brokerClientKey struct{}

// WithBrokerClient returns the context for the requests of such a connection. Their header Authorization is ignored.
func WithBrokerClient(ctx context.Context, c BrokerClient) context.Context {
	return context.WithValue(ctx, brokerClientKey{}, c)
}

// closeIfExpired ends the connection of a request without an answer, so that the client connects and logs in again.
func closeIfExpired(r *http.Request) {
	if known, ok := r.Context().Value(brokerClientKey{}).(BrokerClient); ok && known.Expired() {
		panic(http.ErrAbortHandler)
	}
}

func (c *call) accept(known BrokerClient) error {
	if known.ReadOnly && c.request.Method != http.MethodGet {
		return subjects.Errorf(subjects.Forbidden, "The clients of this listener may only read: send the request to the port of the registry.")
	}
	c.client.Principal = known.Principal
	return nil
}
