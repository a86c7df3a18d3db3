package broker

import (
	"github.com/gregorbroker/gregor/broker/coord"
	"github.com/gregorbroker/gregor/broker/fetchsession"
	"github.com/gregorbroker/gregor/broker/lifecycle"
	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/broker/telemetry"
	"github.com/gregorbroker/gregor/broker/tier"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/sharegroup"
)

// MetricSources are the parts of a broker that have metrics.
type MetricSources struct {
	Replicas      *replica.Manager
	Groups        *coord.Groups
	Transactions  *coord.Transactions
	ShareStates   *coord.ShareStates
	ShareGroups   *sharegroup.Service
	Telemetry     *telemetry.Service
	ClientMetrics *telemetry.Forwarder // may be nil
	Tier          *tier.Manager        // may be nil
	FetchSessions *fetchsession.Cache
	Lifecycle     *lifecycle.Manager
}

// MetricSources returns the parts that have metrics.
func (b *Broker) MetricSources() MetricSources {
	return MetricSources{b.replicas, b.groups, b.txns, b.shares, b.readers, b.telemetry, b.clientMetrics,
		b.tier, b.sessions, b.lifecycle}
}

// TopicName returns the name of a topic, false if it does not exist.
func (b *Broker) TopicName(id ids.TopicID) (string, bool) {
	if t := b.Image().Topics.ByID(id); t != nil {
		return t.Name, true
	}
	return "", false
}
