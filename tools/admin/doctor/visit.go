package doctor

import (
	"context"
	"crypto/x509"
	"fmt"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/dial"
)

const clientID = conn.DoctorClientID

// askTimeout limits the time of a request.
const askTimeout = 30 * time.Second

// visit is a connection to a broker that has answered.
type visit struct {
	nc           net.Conn
	address      string
	connectTime  time.Duration // with the login and the first requests
	broker       int32         // only of an advertised address
	cordoned     bool          // all its log directories are
	registered   []int32       // all brokers, also fenced ones; nil = not known
	certificates []*x509.Certificate
	exchange     *conn.Exchange
	versions     *kmsg.ApiVersionsResponse
	cluster      string                 // id
	conflicts    []string               // of its history of the metadata
	access       *extensions.Access     // of the user; nil = not known
	metadata     *kmsg.MetadataResponse // only one broker is asked for it, and the visits share the response
}

// connect opens a connection like a client, and requests the API versions and the cluster's id. A listener
// with SASL answers the request for API versions before the login, but refuses the second request.
func connect(ctx context.Context, d *conn.Dialer, address string) (*visit, error) {
	ctx, cancel := context.WithTimeout(ctx, d.Timeout)
	defer cancel()
	began := time.Now()
	var certificates []*x509.Certificate
	nc, err := keepCertificates(d, &certificates).Dial(ctx, address)
	if err != nil {
		return nil, err
	}
	v := &visit{nc: nc, address: address, certificates: certificates, exchange: conn.NewExchange(nc, clientID)}
	if err := v.introduce(ctx); err != nil {
		nc.Close()
		return nil, fmt.Errorf("%w%w", dial.ErrAccepted, err)
	}
	v.connectTime = time.Since(began)
	return v, nil
}

func (v *visit) introduce(ctx context.Context) error {
	resp, err := v.exchange.Do(ctx, kmsg.NewPtrApiVersionsRequest()) // version 0, which every broker supports
	if err != nil {
		return err
	}
	v.versions = resp.(*kmsg.ApiVersionsResponse)
	if err := kerr.ErrorForCode(v.versions.ErrorCode); err != nil {
		return err
	}
	if !admin.Serves(v.versions, kmsg.Metadata) || !admin.Serves(v.versions, kmsg.DescribeCluster) {
		c, err := admin.Brokers(ctx, v)
		v.cluster = c.ID
		return err
	}
	req := kmsg.NewPtrDescribeClusterRequest()
	extensions.ConflictsTag.Ask(&req.UnknownTags)
	described, err := req.RequestWith(ctx, v)
	if err != nil {
		return err
	}
	v.cluster = described.ClusterID
	v.conflicts, _ = extensions.ConflictsTag.Get(&described.UnknownTags) // before the next response reuses the buffer
	v.access, err = admin.OwnAccess(ctx, v, extensions.AccessRequest{})
	return err
}

// client returns a client for a check that must find leaders or coordinators.
func (r *Report) client(d *conn.Dialer, v *visit) (*kgo.Client, error) {
	retries := 5 * time.Second
	if len(r.Findings) > 0 {
		retries = time.Millisecond // a broker that is down would only delay the other findings
	}
	return kgo.NewClient(kgo.SeedBrokers(v.address), kgo.ClientID(clientID), kgo.RetryTimeout(retries),
		kgo.Dialer(func(ctx context.Context, _, address string) (net.Conn, error) { return d.Dial(ctx, address) }))
}

// Request implements kmsg.Requestor. It sends a request in the newest version that both sides support. If there is no
// such version, the error is kerr.UnsupportedVersion.
func (v *visit) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	newest := v.version(req.Key())
	if newest < 0 {
		return nil, kerr.UnsupportedVersion
	}
	if v.isDenied(req) {
		return nil, kerr.ClusterAuthorizationFailed
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	req.SetVersion(min(newest, req.MaxVersion()))
	return v.exchange.Do(ctx, req)
}

// version returns the newest version of a request that the broker supports, or -1.
func (v *visit) version(key int16) int16 {
	for _, k := range v.versions.ApiKeys {
		if k.ApiKey == key {
			return k.MaxVersion
		}
	}
	return -1
}
