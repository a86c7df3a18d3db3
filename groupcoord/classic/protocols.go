package classic

import (
	"encoding/binary"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// consumerType is the protocol type of consumers, whose metadata format is known.
const consumerType = "consumer"

// checkProtocols returns an error unless all other members support one of the request's protocols. A record has only
// the selected protocol of each member. If loaded members may support more, the error is retriable, and the caller
// must start a rebalance, in which they send their lists.
func (g *Group) checkProtocols(r *kmsg.JoinGroupRequest) *kerr.Error {
	switch {
	case r.ProtocolType == "", g.state != Empty && r.ProtocolType != g.protocolType:
		return kerr.InconsistentGroupProtocol
	case slices.ContainsFunc(r.Protocols, g.allSupport):
		return nil
	}
	sender := g.members.byID[r.MemberID]
	if r.InstanceID != nil {
		sender = g.instances[*r.InstanceID]
	}
	known, loaded := 0, 0
	support := map[string]int{} // among the known members
	for m := g.members.first; m != nil; m = m.next {
		switch {
		case m == sender:
		case m.loaded:
			loaded++
		default:
			known++
			for i := range m.Protocols {
				support[m.Protocols[i].Name]++
			}
		}
	}
	isPossible := func(p kmsg.JoinGroupRequestProtocol) bool { return support[p.Name] == known }
	switch {
	case !slices.ContainsFunc(r.Protocols, isPossible):
		return kerr.InconsistentGroupProtocol
	case loaded > 0:
		return kerr.CoordinatorLoadInProgress
	default:
		return nil
	}
}

func (g *Group) allSupport(p kmsg.JoinGroupRequestProtocol) bool {
	return g.supported[p.Name] == g.members.len()
}

// selectProtocol returns the protocol with the most votes. Each member votes for the first protocol in
// its list that all members support. If several protocols have the most votes, the order in the list
// of the oldest member decides.
func (g *Group) selectProtocol() string {
	votes := map[string]int{}
	for m := g.members.first; m != nil; m = m.next {
		for i := range m.Protocols {
			if g.supported[m.Protocols[i].Name] == g.members.len() {
				votes[m.Protocols[i].Name]++
				break
			}
		}
	}
	best := ""
	for i := range g.members.first.Protocols {
		if name := g.members.first.Protocols[i].Name; votes[name] > votes[best] {
			best = name
		}
	}
	return best
}

// subscriptions returns the topics that the members subscribe to, in order. It returns nil if the group's
// members are not consumers, or if a member's metadata cannot be decoded.
func (g *Group) subscriptions() []string {
	if g.protocolType != consumerType {
		return nil
	}
	if g.members.len() == 0 {
		return []string{}
	}
	if g.protocol == nil {
		return nil
	}
	all := map[string]struct{}{}
	for m := g.members.first; m != nil; m = m.next {
		if !subscribedTopics(m.metadata(*g.protocol), all) {
			return nil
		}
	}
	out := slices.AppendSeq(make([]string, 0, len(all)), maps.Keys(all))
	slices.Sort(out)
	return out
}

// subscribedTopics adds the topics in a consumer's metadata to the map `all`. It reads the fields of
// version 0, with which every later version begins:
//
//	int16 version | int32 count | count × (int16 length, name) | …
func subscribedTopics(b []byte, all map[string]struct{}) bool {
	if len(b) < 6 || int16(binary.BigEndian.Uint16(b)) < 0 {
		return false
	}
	n := int32(binary.BigEndian.Uint32(b[2:]))
	b = b[6:]
	if n < 0 || int(n) > len(b)/2 {
		return false
	}
	for range n {
		if len(b) < 2 {
			return false
		}
		size := int(int16(binary.BigEndian.Uint16(b)))
		if size < 0 || size > len(b)-2 {
			return false
		}
		all[string(b[2:2+size])] = struct{}{}
		b = b[2+size:]
	}
	return len(b) >= 4 && userDataFits(b)
}

// userDataFits checks the length of the user data after the topics.
func userDataFits(b []byte) bool {
	n := int32(binary.BigEndian.Uint32(b))
	return n < 0 || int(n) <= len(b)-4
}

// Subscribed reports whether the offsets of the topic must be kept because a member subscribes to it.
// If a consumer's metadata cannot be decoded, the result is true for every topic.
func (g *Group) Subscribed(topic string) bool {
	if g.topics == nil {
		return g.protocolType == consumerType
	}
	_, ok := slices.BinarySearch(g.topics, topic)
	return ok
}
