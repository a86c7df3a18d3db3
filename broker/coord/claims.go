package coord

import (
	"strings"
	"sync/atomic"
	"time"

	"github.com/gregorbroker/gregor/broker/replica/authority"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/groupcoord"
	"github.com/gregorbroker/gregor/groupcoord/claims"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/staterecords"
	"github.com/gregorbroker/gregor/sharegroup"
)

// Claims carries the requests about claims between group coordinators and the leaders of share partitions.
// Each side needs the other, so both get Send first, and Connect follows.
type Claims struct {
	Broker
	local atomic.Pointer[claimReceivers]
	// A leader that loads a share partition answers only after it has listed the claims. A list must therefore never
	// wait behind a request to a leader on the same connection.
	toLeaders, toCoordinators *peers
}

type claimReceivers struct {
	groups  *groupcoord.Service
	readers *sharegroup.Service
}

// NewClaims returns a Claims without connections.
func NewClaims(b Broker, dial DialPeer) *Claims {
	return &Claims{Broker: b, toLeaders: newPeers(dial), toCoordinators: newPeers(dial)}
}

// Connect names the receivers on this broker. Until then, their requests are unavailable.
func (c *Claims) Connect(groups *Groups, readers *sharegroup.Service) {
	c.local.Store(&claimReceivers{groups.Service, readers})
}

// Close ends the connections, and the requests that wait on them.
func (c *Claims) Close() {
	c.local.Store(nil)
	c.toLeaders.close()
	c.toCoordinators.close()
}

// Send implements claims.Send. It makes one attempt.
func (c *Claims) Send(r claims.Request, done func(claims.Reply)) {
	img := c.Image()
	tp, links := c.route(img, r)
	switch p := img.Topics.Partition(tp); {
	case r.Op == claims.List && !c.transactional(r.Key.Group) && (p == nil || ignoresClaims(img.Cluster.Broker(p.Leader))):
		done(claims.Reply{Status: claims.Done})
	case p == nil || p.Leader == ids.NoNode:
		done(claims.Reply{})
	case p.Leader == c.Node:
		watch := watchLocal(c.Image, c.Node, tp, func() { done(claims.Reply{}) })
		go c.Receive(r, func(reply claims.Reply) { // the caller may be a coordinator, which must not wait for the lock of a partition
			if watch.stop() {
				done(reply)
			}
		})
	default:
		go func() { done(c.exchange(links, p.Leader, tp, r)) }()
	}
}

func ignoresClaims(b *image.Broker) bool {
	return b != nil && !extensions.Supports(b.Registration(), extensions.Gregor)
}

// route returns the partition whose leader receives a request. Its topic is empty if it does not exist.
func (c *Claims) route(img *image.Image, r claims.Request) (tp ids.TopicPartition, _ *peers) {
	if r.Op == claims.List {
		return coordinatorPartition(img, r.Key.Group), c.toCoordinators
	}
	if t := img.Topics.ByID(r.Key.TopicID); t != nil {
		tp = ids.TopicPartition{Topic: t.Name, Partition: r.Key.Partition}
	}
	return tp, c.toLeaders
}

// coordinatorPartition returns the partition whose leader coordinates a group. Its topic is empty if it does not exist.
func coordinatorPartition(img *image.Image, group string) ids.TopicPartition {
	t := img.Topics.ByName(ids.OffsetsTopic)
	if t == nil {
		return ids.TopicPartition{}
	}
	return ids.TopicPartition{Topic: t.Name, Partition: staterecords.PartitionFor(group, int32(len(t.Partitions)))}
}

func (c *Claims) exchange(links *peers, node ids.NodeID, tp ids.TopicPartition, r claims.Request) (reply claims.Reply) {
	ctx, watch := watchLeader(c.Image, node, []ids.TopicPartition{tp}, time.Duration(c.Config().Int(prop.RequestTimeoutMs))*time.Millisecond, nil)
	defer watch.stop()
	waitsFor := []ids.TopicPartition{tp}
	if r.Op != claims.List {
		waitsFor = append(waitsFor, ids.TopicPartition{Topic: r.Key.Group}) // another group has other coordinators to wait for
	}
	reply, _, _ = claims.Call.Send(ctx, links.transport(node, readSummaryVersion, waitsFor...), r)
	return reply
}

// Receive handles a request for this broker.
func (c *Claims) Receive(r claims.Request, done func(claims.Reply)) {
	local := c.local.Load()
	if local == nil {
		done(claims.Reply{})
		return
	}
	if r.Op == claims.List {
		local.groups.ListClaims(r.Key, done)
		return
	}
	if p, err := c.Replicas.GetByID(r.Key.TopicID, r.Key.Partition); err == nil {
		if epoch := p.Leader().Epoch; p.May(authority.Lead, epoch) == nil {
			local.readers.HandleClaim(r, epoch, done)
			return
		}
	}
	done(claims.Reply{})
}

// transactional reports whether a group has gregor.share.transactions.enable.
func (b Broker) transactional(group string) bool {
	return allowsClaims(b.Image().Configs.Of(image.Resource{Type: image.GroupResource, Name: group}))
}

// allowsClaims reports whether the settings of a share group allow acknowledgements in transactions.
func allowsClaims(group map[string]string) bool {
	return strings.EqualFold(strings.TrimSpace(group[prop.GregorShareTransactionsEnable.Name()]), "true")
}
