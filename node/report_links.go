package node

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/controller"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/internal/parallel"
	"github.com/gregorbroker/gregor/node/config"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/conn/failure"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// linkTestTime limits the test of one connection, with TLS and the login.
const linkTestTime = 4 * time.Second

// linkTester opens new connections to other nodes, with the certificates and logins of this node.
type linkTester struct {
	cfg        *config.Node
	controller *controller.Controller
	dialer     func(listener string, timeout time.Duration) *conn.Dialer
}

// testLinks opens a new connection to each other controller, and to one broker.
func (t linkTester) testLinks(ctx context.Context, voters []ids.NodeID) (links []extensions.Link) {
	addresses, inFile, listener := t.controllerAddresses(voters), t.cfg.ControllerAddresses(), t.cfg.ControllerNames[0]
	for _, id := range slices.Sorted(maps.Keys(addresses)) {
		if id != t.cfg.ID {
			links = append(links, extensions.Link{To: id, Listener: listener, Address: addresses[id], Bootstrap: slices.Contains(inFile, addresses[id])})
		}
	}
	advertised := slices.Collect(maps.Values(addresses))
	isOnlyVoter := slices.Equal(voters, []ids.NodeID{t.cfg.ID})
	for _, address := range inFile {
		if !isOnlyVoter && !slices.Contains(advertised, address) {
			links = append(links, extensions.Link{To: ids.NoNode, Listener: listener, Address: address, Bootstrap: true})
		}
	}
	if b := t.nextBroker(); b != nil && t.cfg.InterBroker != "" {
		links = append(links, extensions.Link{To: b.ID, ToBroker: true, Listener: t.cfg.InterBroker, Address: advertisedBy(b, t.cfg.InterBroker)})
	}
	parallel.For(len(links), len(links), func(i int) { t.testLink(ctx, &links[i]) })
	return links
}

// controllerAddresses returns the addresses of some controllers, or of all if none is named.
func (t linkTester) controllerAddresses(only []ids.NodeID) map[ids.NodeID]string {
	all := map[ids.NodeID]string{}
	t.controller.Image().Cluster.EachController(func(c *image.Controller) bool {
		for _, e := range c.Endpoints {
			if e.Name == t.cfg.ControllerNames[0] {
				all[c.ID] = net.JoinHostPort(e.Host, strconv.Itoa(int(e.Port)))
			}
		}
		return true
	})
	if t.controller.KRaftVersion() == 0 { // a static quorum ignores what its voters advertise
		for _, v := range t.cfg.Voters {
			all[ids.NodeID(v.ID)] = net.JoinHostPort(v.Host, strconv.Itoa(v.Port))
		}
	}
	maps.DeleteFunc(all, func(id ids.NodeID, _ string) bool { return len(only) > 0 && !slices.Contains(only, id) })
	return all
}

// nextBroker returns the running broker with the next higher id, or else the first. So each broker is tested as a client
// and as a server, and the number of logins grows only linearly with the cluster.
func (t linkTester) nextBroker() *image.Broker {
	var others []*image.Broker
	t.controller.Image().Cluster.EachBroker(func(b *image.Broker) bool {
		if b.Active() && b.ID != t.cfg.ID {
			others = append(others, b)
		}
		return true
	})
	if len(others) == 0 {
		return nil
	}
	slices.SortFunc(others, func(a, b *image.Broker) int { return cmp.Compare(a.ID, b.ID) })
	return others[max(0, slices.IndexFunc(others, func(b *image.Broker) bool { return b.ID > t.cfg.ID }))]
}

// testLink stores the result in l.
func (t linkTester) testLink(ctx context.Context, l *extensions.Link) {
	if l.Address == "" {
		l.Error = "the broker is missing the listener that inter.broker.listener.name names"
		return
	}
	answer, _, err := extensions.CheckPeer.Send(ctx, t.newConnection(l.Listener, l.Address, linkTestTime), extensions.None{})
	switch peer := answer.Peer; {
	case errors.Is(err, context.DeadlineExceeded), conn.IsTimeout(err):
		l.Error = fmt.Sprint("no answer within ", linkTestTime)
	case err != nil:
		l.Error = failure.WithFix(err).Error()
		l.Refused = failure.IsRefusal(err)
		if invalid, ok := errors.AsType[x509.CertificateInvalidError](err); ok && time.Now().After(invalid.Cert.NotAfter) {
			l.ExpiredAt = invalid.Cert.NotAfter.UnixMilli()
		}
	case peer == nil: // Apache Kafka
	case l.To != ids.NoNode && peer.Node != l.To:
		l.Error = fmt.Sprintf("node %d answers there", peer.Node)
	case peer.Denied != "":
		l.Error, l.Refused, l.Denied = peer.Denied+" is missing the permission CLUSTER_ACTION", true, peer.Denied
	case l.To == ids.NoNode:
		l.Answered = &peer.Node
	}
}

// relayReports returns the reports of the controllers that give one.
func (t linkTester) relayReports(ctx context.Context, wanted extensions.ReportRequest) []extensions.NodeReport {
	addresses := slices.Collect(maps.Values(t.controllerAddresses(wanted.Relay)))
	wanted.Relay = nil
	reports := make([][]extensions.NodeReport, len(addresses))
	parallel.For(len(addresses), len(addresses), func(i int) {
		// Doctor names a controller without a report, and this node's own report has the error of the link.
		to := t.newConnection(t.cfg.ControllerNames[0], addresses[i], 2*linkTestTime)
		answer, _, _ := extensions.GetReport.Send(ctx, to, wanted)
		reports[i] = answer.Reports
	})
	return slices.Concat(reports...)
}

// newConnection returns a transport that opens a connection for each call. The limit includes TLS and the login.
func (t linkTester) newConnection(listener, address string, limit time.Duration) extensions.Transport {
	return func(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
		ctx, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		dial := func(ctx context.Context) (net.Conn, error) { return t.dialer(listener, limit).Dial(ctx, address) }
		peer, err := conn.DialNode(ctx, dial, "gregor-doctor")
		if err != nil {
			return nil, err
		}
		defer peer.Close()
		resp, err := peer.Do(ctx, req)
		if errors.Is(err, kerr.UnsupportedVersion) {
			return req.ResponseKind(), nil // a node without the carrier does not know the call either
		}
		return resp, err
	}
}

// linkError returns the text for a failed request to another node. Operators read it on /insyncz.
func linkError(err error) string {
	if errors.Is(err, context.DeadlineExceeded) || conn.IsTimeout(err) {
		return "no answer in time"
	}
	return failure.WithFix(err).Error()
}
