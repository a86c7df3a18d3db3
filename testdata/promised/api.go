// Package gregor is the Go API that has been promised. `make check` compares it with the root package, through apidiff.
// Add a declaration here when the API grows. Never change or remove one.
package gregor

import (
	"context"
	"log/slog"
	"net"
	"time"

	"github.com/gregorbroker/gregor/gregortest"
)

var ErrStopped, ErrClosed error

type Options struct {
	Properties map[string]string
	ClusterID  string
	Logger     *slog.Logger
	Listen     func(network, address string) (net.Listener, error)
	Dial       func(ctx context.Context, network, address string) (net.Conn, error)
	Now        func() time.Time
	LookupEnv  func(name string) (string, bool)
}

type Node struct{ _ *int }

func Start(ctx context.Context, o Options) (*Node, error) { panic(0) }
func (n *Node) SchemaRegistryURL() string                 { panic(0) }
func (n *Node) Addr() string                              { panic(0) }
func (n *Node) HTTPAddr() string                          { panic(0) }
func (n *Node) Reload()                                   { panic(0) }
func (n *Node) Done() <-chan struct{}                     { panic(0) }
func (n *Node) Err() error                                { panic(0) }
func (n *Node) Close() error                              { panic(0) }

type (
	Cluster        = gregortest.Cluster
	ClusterOptions = gregortest.ClusterOptions
	Topic          = gregortest.Topic
	User           = gregortest.User
	ACL            = gregortest.ACL
	Link           = gregortest.Link
	Disk           = gregortest.Disk
	Certificate    = gregortest.Certificate
)

func StartCluster(ctx context.Context, o ClusterOptions) (*Cluster, error) { panic(0) }

const (
	Clients     = 0
	MetadataDir = -1
)

const (
	ValidCertificate Certificate = iota
	ExpiredCertificate
	UntrustedCertificate
	WrongHostCertificate
)
