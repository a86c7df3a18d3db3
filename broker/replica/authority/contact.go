package authority

import "github.com/gregorbroker/gregor/controller/image"

// ContactState says whether a broker has a lease, and why not. It is for decisions that concern no single partition.
type ContactState uint8

const (
	// Current means that the broker has a lease.
	Current ContactState = iota
	// WithoutController means that no controller answers, but a follower still fetches.
	WithoutController
	// Isolated means that no controller answers and no follower fetches. The broker has probably been fenced.
	Isolated
	// Behind means that the controller answers, but the broker lacks its metadata.
	Behind
	// Stuck means that the broker has been Behind for Times.MetadataLag. It must ask to be fenced, so that other
	// replicas take over.
	Stuck
)

// Contact describes a broker's contact with its cluster.
type Contact struct {
	State ContactState
	// OthersMayKnowMore is set if clients should ask another broker. If all other brokers keep fetching from this one,
	// only the controllers are unreachable.
	OthersMayKnowMore bool
	WithoutLeaseMs    int64
}

// Contact returns the broker's contact with the given cluster.
func (v *View) Contact(cluster *image.Cluster, followers Followers, now int64) Contact {
	if v.HasLease(now) {
		return Contact{State: Current}
	}
	c := Contact{State: v.whyNoLease(followers, now), WithoutLeaseMs: now - v.until}
	cluster.EachBroker(func(b *image.Broker) bool {
		c.OthersMayKnowMore = b.ID != v.self && !b.Fenced && !v.hears(followers[b.ID], now)
		return !c.OthersMayKnowMore
	})
	return c
}

func (v *View) whyNoLease(followers Followers, now int64) ContactState {
	if v.behind >= v.MetadataLag {
		return Stuck
	}
	if v.lacksMetadata() {
		return Behind
	}
	for _, f := range followers {
		if v.hears(f, now) {
			return WithoutController
		}
	}
	return Isolated
}
