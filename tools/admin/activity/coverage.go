package activity

import (
	"fmt"
	"slices"
	"time"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin/topic"
)

const reasonYoung = "the brokers have not observed them for that long"

// sameStart is the difference up to which two brokers count as having begun together, as in a rolling upgrade. It only
// chooses the reason.
const sameStart = time.Minute

// coverage is the time before now in which the brokers have missed no use of a topic.
type coverage struct {
	observed time.Duration
	reason   string // why it is not longer
	failure  error  // a present replica has not answered
}

// coverageOf requires the tables of all brokers that have had replicas of the topic. The broker that has known the
// topic for longest says which these are.
func (all answers) coverageOf(id ids.TopicID, t topic.Topic) coverage {
	var oldest extensions.TopicUses
	for _, a := range all {
		if uses := a.byID[id]; uses != nil && uses.KnownMs >= oldest.KnownMs {
			oldest = *uses
		}
	}
	known := ms(oldest.KnownMs)
	c := coverage{observed: known, reason: reasonYoung}
	for _, h := range withReplicas(oldest.Hosts, t) {
		a := all.of(h.Broker)
		observed, problem := a.observedAs(h)
		if h.LeftMs != extensions.Never {
			observed = max(observed, ms(h.LeftMs))
		} else if a.err != nil && c.failure == nil {
			c.failure = fmt.Errorf("broker %d %w", h.Broker, a.err)
		}
		missedItsReplica := h.From != ids.NoOffset && a.ObservedFrom > h.From
		hasOwnGap := a.err != nil || known-observed > sameStart || missedItsReplica
		if observed < c.observed && hasOwnGap {
			c.reason = fmt.Sprintf("broker %d %s", h.Broker, problem)
		}
		c.observed = min(c.observed, observed)
	}
	if c.failure != nil {
		c.reason = c.failure.Error()
	}
	return c
}

// observedAs returns for how long the broker has missed no use of its replicas, and what limits that.
func (a answer) observedAs(h extensions.TopicHost) (time.Duration, string) {
	switch {
	case a.err != nil:
		return 0, a.err.Error()
	case a.ObservedFrom <= h.From:
		return forever, ""
	}
	return ms(a.ObservedMs), "has no record of the time before its last crash, upgrade or new disk"
}

// withReplicas adds the present replicas, which the broker may not have seen yet.
func withReplicas(hosts []extensions.TopicHost, t topic.Topic) []extensions.TopicHost {
	hosts = slices.Clone(hosts)
	for _, p := range t.Partitions {
		for _, broker := range p.Replicas {
			i := slices.IndexFunc(hosts, func(h extensions.TopicHost) bool { return h.Broker == ids.NodeID(broker) })
			if i < 0 {
				hosts = append(hosts, extensions.TopicHost{Broker: ids.NodeID(broker), From: ids.NoOffset, LeftMs: extensions.Never})
			} else {
				hosts[i].LeftMs = extensions.Never
			}
		}
	}
	return hosts
}
