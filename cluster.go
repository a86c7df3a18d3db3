package gregor

import (
	"context"

	"github.com/gregorbroker/gregor/gregortest"
)

var (
	// ErrStopped means that a node was asked to end. Compare it with errors.Is.
	ErrStopped error = gregortest.ErrStopped
	// ErrClosed is returned by the methods that change or wait for a [Cluster], after Close.
	ErrClosed error = gregortest.ErrClosed
)

// The types of a cluster and its faults. Package [gregortest] documents their fields and methods.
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

// The constants of faults. Package [gregortest] documents them.
const (
	Clients              = gregortest.Clients
	MetadataDir          = gregortest.MetadataDir
	ValidCertificate     = gregortest.ValidCertificate
	ExpiredCertificate   = gregortest.ExpiredCertificate
	UntrustedCertificate = gregortest.UntrustedCertificate
	WrongHostCertificate = gregortest.WrongHostCertificate
)

// StartCluster is [gregortest.StartCluster]. It starts a cluster in this process, and returns when every broker serves
// clients.
func StartCluster(ctx context.Context, o ClusterOptions) (*Cluster, error) {
	return gregortest.StartCluster(ctx, o)
}
