// Package gregortest is the Go API that has been promised. `make check` compares it with the real package, through apidiff.
// Add a declaration here when the API grows. Never change or remove one.
package gregortest

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"time"
)

var ErrStopped, ErrClosed error

type TB interface {
	Helper()
	Context() context.Context
	Cleanup(func())
	Errorf(format string, args ...any)
	Fatalf(format string, args ...any)
}

func Start(t TB, o ClusterOptions) *Cluster { panic(0) }

type ClusterOptions struct {
	Nodes           int
	Controllers     int
	Properties      map[string]string
	NodeProperties  map[int]map[string]string
	Topics          []Topic
	Users           []User
	ACLs            []ACL
	TLS             bool
	SchemaRegistry  bool
	LogDirs         int
	InMemory        bool
	InMemoryNetwork bool
	Dir             string
	Listen          string
	Logger          *slog.Logger
}

type Topic struct {
	Name       string
	Partitions int
	Replicas   int
	Configs    map[string]string
}

type User struct {
	Name, Password string
	Super          bool
}

type ACL struct {
	User      string
	Operation string
	Resource  string
	Name      string
	Prefixed  bool
	Deny      bool
}

type Cluster struct{ _ *int }

func StartCluster(ctx context.Context, o ClusterOptions) (*Cluster, error) { panic(0) }
func (c *Cluster) Close() error                                            { panic(0) }
func (c *Cluster) IDs() []int                                              { panic(0) }
func (c *Cluster) Addrs() (addrs []string)                                 { panic(0) }
func (c *Cluster) SchemaRegistryURL(id int) string                         { panic(0) }
func (c *Cluster) Addr(id int) string                                      { panic(0) }
func (c *Cluster) ControllerAddr(id int) string                            { panic(0) }
func (c *Cluster) HTTPAddr(id int) string                                  { panic(0) }
func (c *Cluster) TLSConfig() *tls.Config                                  { panic(0) }
func (c *Cluster) CAFile() string                                          { panic(0) }
func (c *Cluster) Leader(topic string, partition int) (id int, err error)  { panic(0) }
func (c *Cluster) Stop(ids ...int) error                                   { panic(0) }
func (c *Cluster) Restart(ids ...int) error                                { panic(0) }
func (c *Cluster) AddBroker() (id int, err error)                          { panic(0) }
func (c *Cluster) WaitInSync(ctx context.Context) error                    { panic(0) }
func (c *Cluster) Done(id int) <-chan struct{}                             { panic(0) }
func (c *Cluster) Err(id int) error                                        { panic(0) }
func (c *Cluster) Kill(ids ...int) error                                   { panic(0) }
func (c *Cluster) PowerOff(ids ...int) error                               { panic(0) }

func (c *Cluster) Dial(ctx context.Context, network, address string) (net.Conn, error) { panic(0) }

const Clients = 0

func (c *Cluster) Cut(a, b int) error   { panic(0) }
func (c *Cluster) Isolate(id int) error { panic(0) }
func (c *Cluster) Heal() error          { panic(0) }

func (c *Cluster) CutOneWay(from, to int) error                     { panic(0) }
func (c *Cluster) StallConnections(a, b int, d time.Duration) error { panic(0) }

type Link struct {
	Latency        time.Duration
	BytesPerSecond int
}

func (c *Cluster) SetLink(a, b int, l Link) error { panic(0) }

type Disk struct {
	Node   int
	LogDir int
}

const MetadataDir = -1

func (c *Cluster) SlowDisk(d Disk, delay time.Duration) error { panic(0) }
func (c *Cluster) HangDisk(d Disk) error                      { panic(0) }
func (c *Cluster) FillDisk(d Disk) error                      { panic(0) }
func (c *Cluster) FailDisk(d Disk) error                      { panic(0) }
func (c *Cluster) RepairDisk(d Disk) error                    { panic(0) }
func (c *Cluster) WipeDisk(d Disk) error                      { panic(0) }

type Certificate int

const (
	ValidCertificate Certificate = iota
	ExpiredCertificate
	UntrustedCertificate
	WrongHostCertificate
)

func (c *Cluster) SetCertificate(id int, kind Certificate) error { panic(0) }
func (c *Cluster) AdvanceClock(d time.Duration) error            { panic(0) }
