package health

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/dial"
	"github.com/gregorbroker/gregor/tools/admin/quorum"
)

// probe is the connection on which a monitor checks one address. It stays open, because the audit log has each login.
// One goroutine uses it at a time.
type probe struct {
	monitor *Monitor
	address string

	nc          net.Conn // nil while it is closed
	exchange    *conn.Exchange
	versions    map[int16]int16 // the newest, by key
	mayDescribe bool            // the cluster
	pause       time.Duration   // that a quota has demanded last
	timedOut    atomic.Bool

	last    answer // of the last full check
	skipped int    // the number of pings since then
}

// ping repeats the last answer if the connection still works. Unlike a full check, its cost does not grow with the cluster.
func (p *probe) ping(ctx context.Context, found func(*kmsg.MetadataResponse)) answer {
	if _, err := p.Request(ctx, kmsg.NewPtrApiVersionsRequest()); err != nil {
		return p.check(ctx, found)
	}
	p.skipped++
	repeated := p.last
	repeated.isRepeated = true
	return repeated
}

// check asks for the brokers, passes them to `found`, and then asks for the controller.
func (p *probe) check(ctx context.Context, found func(*kmsg.MetadataResponse)) (a answer) {
	defer func() { p.last, p.skipped = a, 0 }()
	p.timedOut.Store(false)
	reused := p.nc != nil
	metadata, err := p.askBrokers(ctx)
	if err != nil && reused && !p.timedOut.Load() { // the broker may have restarted, or closed an idle connection
		metadata, err = p.askBrokers(ctx)
	}
	switch {
	case err == nil:
		found(metadata)
		return answer{metadata: metadata, controller: p.reachesController(ctx)}
	case p.timedOut.Load():
		return answer{problem: fmt.Sprintf("there is no answer within %v. Look for a firewall, or a broker that hangs", p.monitor.Limit)}
	}
	ctx, cancel := context.WithTimeout(ctx, p.monitor.Limit)
	defer cancel()
	problem, fix := dial.Explain(ctx, p.monitor.connection.Dialer, p.address, err)
	return answer{problem: problem + ". " + fix}
}

func (p *probe) askBrokers(ctx context.Context) (*kmsg.MetadataResponse, error) {
	// Later versions lack the operations. They are asked for once, because Apache Kafka logs each refusal.
	req := admin.MetadataRequest([]string{})
	req.Version, req.IncludeClusterAuthorizedOperations = 10, p.nc == nil
	if p.nc == nil {
		if err := p.connect(ctx); err != nil {
			return nil, err
		}
	}
	resp, err := p.Request(ctx, req)
	if err != nil {
		return nil, err
	}
	metadata := resp.(*kmsg.MetadataResponse)
	if req.IncludeClusterAuthorizedOperations {
		p.mayDescribe = metadata.AuthorizedOperations&(1<<kmsg.ACLOperationDescribe) != 0
	}
	return metadata, nil
}

// reachesController sends a request that the broker must forward. A broker without a controller holds it.
func (p *probe) reachesController(ctx context.Context) bool {
	if _, isKRaft := p.versions[kmsg.DescribeQuorum.Int16()]; !isKRaft {
		return true
	}
	if !p.mayDescribe { // this request names no topic, so it changes nothing and needs no permission
		_, err := p.Request(ctx, &kmsg.CreatePartitionsRequest{Version: 2, ValidateOnly: true, TimeoutMillis: 60_000})
		return err == nil
	}
	_, err := quorum.Ask(ctx, p)
	p.mayDescribe = !errors.Is(err, kerr.ClusterAuthorizationFailed)
	return err == nil || !p.mayDescribe
}

func (p *probe) connect(ctx context.Context) (err error) {
	d := *p.monitor.connection.Dialer
	connect := connectOf(&d)
	d.Connect = func(ctx context.Context, address string) (net.Conn, error) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		limit := p.afterLimit(cancel)
		defer limit.Stop()
		step := p.monitor.Limit + p.pause
		nc, err := connect(conn.WithProgress(ctx, func() { limit.Reset(step) }), address)
		if err != nil {
			return nil, err
		}
		return limitedConn{nc, p}, nil
	}
	if p.nc, err = d.Dial(ctx, p.address); err != nil {
		return err
	}
	p.exchange, p.versions = conn.NewExchange(p.nc, "gregor-console"), map[int16]int16{}
	resp, err := p.Request(ctx, kmsg.NewPtrApiVersionsRequest())
	if err != nil {
		return err
	}
	for _, k := range resp.(*kmsg.ApiVersionsResponse).ApiKeys {
		p.versions[k.ApiKey] = k.MaxVersion
	}
	return nil
}

// Request implements kmsg.Requestor. It closes the connection after an error.
func (p *probe) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	req.SetVersion(min(req.GetVersion(), p.versions[req.Key()]))
	resp, err := p.exchange.Do(ctx, req)
	if err != nil {
		p.close()
		return nil, err
	}
	if throttled, ok := resp.(kmsg.ThrottleResponse); ok {
		ms, _ := throttled.Throttle()
		p.pause = time.Duration(ms) * time.Millisecond
		p.monitor.noteQuota(p.pause)
	}
	return resp, nil
}

func (p *probe) close() {
	if p.nc != nil {
		p.nc.Close()
		p.nc = nil
	}
}

func (p *probe) afterLimit(giveUp func()) *time.Timer {
	return time.AfterFunc(p.monitor.Limit+p.pause, func() {
		p.timedOut.Store(true)
		giveUp()
	})
}

// limitedConn limits each read and not their sum, because TLS and a login take many round trips to a distant broker.
type limitedConn struct {
	net.Conn
	probe *probe
}

func (c limitedConn) Read(b []byte) (int, error) {
	defer c.probe.afterLimit(func() { c.Close() }).Stop()
	return c.Conn.Read(b)
}

func connectOf(d *conn.Dialer) func(context.Context, string) (net.Conn, error) {
	if d.Connect == nil {
		return conn.TCP
	}
	return d.Connect
}
