package dial

import (
	"context"
	"crypto/tls"
	"encoding/base64"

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
	explaining := &connector{dialer: *c.Dialer, bootstrap: c.Brokers}
	return kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(c.Brokers...), kgo.ClientID("gregor-console"), kgo.RetryTimeout(askTimeout),
		kgo.Dialer(explaining.dial), kgo.AlwaysRetryEOF()}, more...)...)
}

// Registry says how a user reaches a schema registry. The zero value means the cluster's own, without a login.
type Registry struct {
	URLs []string // that the user has named, without passwords
	// Authorization and TLS are the user's settings for the registry; both may be empty.
	Authorization string
	TLS           func(host string) *tls.Config
	// ClusterLogin returns the header Authorization with the user's login to the cluster. It may be nil.
	ClusterLogin func(context.Context) (string, error)
	// Inherits means that the user wants ClusterLogin sent, also to URLs and also without TLS.
	Inherits bool
	Connect  conn.ConnectFunc // nil = that of the connection's dialer
}

// BasicAuthorization returns the header Authorization for "user:password".
func BasicAuthorization(userInfo string) string {
	return "Basic " + base64.StdEncoding.EncodeToString([]byte(userInfo))
}

// Connector connects an operation to its cluster. Backups and restores examine their store first, so they get no open client.
type Connector interface {
	Open(more ...kgo.Opt) (*kgo.Client, error)
	Dialer() (*conn.Dialer, error)
	Connection() (Connection, error)
	// Error adds the addresses of the brokers to an error of the cluster.
	Error(err error) error
}
