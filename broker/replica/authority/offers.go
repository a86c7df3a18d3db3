package authority

import (
	"maps"
	"slices"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// offers stores, for each topic, the number of the latest heartbeat at which the controller could elect successors.
// tracker.go has the invariants of these numbers. Views share the map and the slice, so both are replaced and never
// changed.
type offers struct {
	latest int64 // for the topics that are not in kept
	kept   map[ids.TopicID]int64
	// unfit are the brokers that were impaired during all open offers. The controller has elected none of them.
	unfit []ids.NodeID
}

func (o *offers) of(topic ids.TopicID) int64 {
	if number, isKept := o.kept[topic]; isKept {
		return number
	}
	return o.latest
}

// HeartbeatSent must be called before a heartbeat is sent. It takes the topics that the broker wants to keep, and returns
// those that HealthReport.KeptTopics must contain. The controller respects them if the broker is only slow.
//
// After an unanswered offer, the broker also keeps the topics that it kept then. An offer stays open at least until a
// response arrives, so a topic that is offered during an outage of the controllers would step down until they return.
func (t *Tracker) HeartbeatSent(wanted []ids.TopicID) (kept []ids.TopicID) {
	if isUnanswered := t.view.offers.latest > t.answered; isUnanswered {
		kept = slices.Collect(maps.Keys(t.view.offers.kept))
	}
	kept = Union(kept, wanted)
	switch own, isImpaired := extensions.ImpairmentOf(t.impaired, t.view.self); {
	case own.IsOnlySlow():
		t.offer(t.answered+1, kept)
	case isImpaired:
		t.offer(t.answered+1, nil)
	}
	return kept
}

// Union returns the topics of both lists, sorted and without duplicates.
func Union(a, b []ids.TopicID) []ids.TopicID {
	all := slices.Concat(a, b)
	slices.SortFunc(all, func(x, y ids.TopicID) int { return slices.Compare(x[:], y[:]) })
	return slices.Compact(all)
}

// setImpaired takes the list in the response to the latest heartbeat. The controller waits until a slow broker knows
// the list, but replaces other impaired brokers at once.
func (t *Tracker) setImpaired(all []extensions.Impairment) {
	t.impaired = all
	t.view.offers.unfit = slices.DeleteFunc(slices.Clone(t.view.offers.unfit), func(id ids.NodeID) bool {
		_, isImpaired := extensions.ImpairmentOf(t.impaired, id)
		return !isImpaired
	})
	if own, isImpaired := extensions.ImpairmentOf(t.impaired, t.view.self); isImpaired && !own.IsOnlySlow() {
		t.offer(t.answered, nil)
	}
}

// offer opens an offer for all topics but the kept ones, whose earlier offers stay as they are.
func (t *Tracker) offer(heartbeat int64, kept []ids.TopicID) {
	before := t.view.offers
	next := offers{latest: heartbeat, kept: make(map[ids.TopicID]int64, len(kept))}
	for _, topic := range kept {
		next.kept[topic] = before.of(topic)
	}
	for _, i := range t.impaired {
		if !t.view.hasOpenOffer() || slices.Contains(before.unfit, i.Broker) {
			next.unfit = append(next.unfit, i.Broker)
		}
	}
	t.view.offers = next
}
