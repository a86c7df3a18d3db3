package authz

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"

	"github.com/gregorbroker/gregor/internal/sortedmap"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/security/principal"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Topic is a topic's name with the rules of its cluster. The topic need not exist.
type Topic struct {
	Rules *Rules
	Name  string
}

// Gain describes clients that may read one topic, but not another.
type Gain struct {
	// Principals has those that a client needs for the gain: one, or two of which one is a group. User:* stands for
	// the users that no entry names.
	Principals []string
	// Denied and DeniedHost are the principal and the host of a DENY that would end the gain. They are empty if no entry
	// covers the new topic, or if the DENY would have to exclude everybody.
	Denied, DeniedHost string
	// IsUnprotected means that no entry covers the new topic, and that everybody may therefore read it.
	IsUnprotected bool
}

// Gains returns the clients that may read `to`, but not `from`, sorted by principal.
//
// A gain needs at most two of a client's principals: one that `to` allows, and one that `from` denies. A client has only
// one user, so one of these two is a group.
func Gains(from, to Topic) []Gain {
	if from.Rules == nil {
		return nil
	}
	c := comparison{from: from, to: to, hosts: map[principal.Principal][]netip.Addr{}}
	denied, allowed := c.collect(from, false), c.collect(to, true)
	allowed[everyone] = true
	named := maps.Clone(allowed)
	maps.Copy(named, denied)
	var gains []Gain
	for who := range named {
		if g, found := c.find(who); found {
			gains = append(gains, g)
			delete(allowed, who)
			delete(denied, who)
		}
	}
	delete(allowed, everyone)
	delete(denied, everyone)
	partners := slices.SortedFunc(maps.Keys(allowed), comparePrincipals)
	for d := range denied {
		if !c.losesDenial(d) { // without this, the pairs of a few thousand groups would take a minute
			continue
		}
		for _, a := range partners {
			if a == d || a.Type != principal.Group && d.Type != principal.Group {
				continue
			}
			if g, found := c.find(a, d); found {
				gains = append(gains, g)
				break // the same DENY ends all gains of d
			}
		}
	}
	slices.SortFunc(gains, func(a, b Gain) int { return slices.Compare(a.Principals, b.Principals) })
	return gains
}

func comparePrincipals(a, b principal.Principal) int {
	return cmp.Or(cmp.Compare(a.Type, b.Type), cmp.Compare(a.Name, b.Name))
}

// comparison is the state of one call of Gains.
type comparison struct {
	from, to Topic
	// hosts has, for each principal, the first address of each of its ranges, and the first one after it. A decision
	// changes only at these addresses.
	hosts map[principal.Principal][]netip.Addr
}

// collect adds the hosts of a topic's entries for READ and DESCRIBE. It returns the principals of those that allow, or of those that deny.
func (c *comparison) collect(t Topic, allows bool) map[principal.Principal]bool {
	found := map[principal.Principal]bool{}
	for _, e := range t.entries() {
		if e.operations&bits(kmsg.ACLOperationRead, kmsg.ACLOperationDescribe) == 0 || e.who.Type != principal.User && e.who.Type != principal.Group {
			continue
		}
		if e.allows == allows {
			found[e.who] = true
		}
		if e.hosts.IsValid() {
			c.hosts[e.who] = append(c.hosts[e.who], e.hosts.Masked().Addr(), firstAfter(e.hosts))
		}
	}
	return found
}

// entries returns those whose patterns cover the name, or the group to which the topic belongs.
func (t Topic) entries() (all []entry) {
	if t.Rules == nil {
		return nil
	}
	patterns := t.Rules.lists[kmsg.ACLResourceTypeTopic].covering(t.Name)
	if group := extensions.GroupOfLetterTopic(t.Name); group != "" {
		patterns = append(patterns, t.Rules.lists[kmsg.ACLResourceTypeGroup].covering(group)...)
	}
	add := func(_ string, entries []entry) bool {
		all = append(all, entries...)
		return true
	}
	for _, p := range patterns {
		if p != nil {
			sortedmap.Read(p.entries).Scan(add)
			sortedmap.Read(p.groups).Scan(add)
		}
	}
	return all
}

// covering returns the patterns that match a name. The list also has nil elements.
func (l *patternLists) covering(name string) []*pattern {
	patterns := []*pattern{l.literal.find(name), l.literal.find("*")}
	for i := range len(name) {
		patterns = append(patterns, l.prefixed.find(name[:i+1]))
	}
	return patterns
}

// firstAfter returns the zero address for a range that ends with the highest address.
func firstAfter(hosts netip.Prefix) netip.Addr {
	bytes := hosts.Addr().AsSlice()
	for bit := hosts.Bits(); bit < 8*len(bytes); bit++ {
		bytes[bit/8] |= 0x80 >> (bit % 8)
	}
	last, _ := netip.AddrFromSlice(bytes)
	return last.Next()
}

// clientOf returns a client with exactly these principals, and the addresses at which its permissions can change.
func (c *comparison) clientOf(principals ...principal.Principal) (client Client, hosts []netip.Addr) {
	client, groups := Client{Principal: everyone}, []string{}
	// The zero address is in no range.
	hosts = slices.Concat([]netip.Addr{{}}, c.hosts[everyone], c.hosts[principal.Principal{Type: principal.Group, Name: "*"}])
	for _, who := range principals {
		hosts = append(hosts, c.hosts[who]...)
		if who.Type == principal.Group {
			groups = append(groups, who.Name)
		} else {
			client.Principal = who
		}
	}
	client.Principal.Groups, _ = principal.NewGroups(groups) // no client has a group with an invalid name either
	return client, hosts
}

// decide is Rules.Decide for a consumer, which also needs DESCRIBE to find the topic. READ implies that, unless it is denied.
func (t Topic) decide(client *Client) (bool, *Entry) {
	if mayDescribe, denial := t.Rules.Decide(client, kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeTopic, t.Name); !mayDescribe && denial != nil {
		return false, denial
	}
	return t.Rules.Decide(client, kmsg.ACLOperationRead, kmsg.ACLResourceTypeTopic, t.Name)
}

func (t Topic) denies(client *Client) bool {
	isAllowed, by := t.decide(client)
	return !isAllowed && by != nil
}

// losesDenial reports whether a DENY applies to a principal only under the old name.
func (c *comparison) losesDenial(who principal.Principal) bool {
	client, hosts := c.clientOf(who)
	for _, client.Host = range hosts {
		if c.from.denies(&client) && !c.to.denies(&client) {
			return true
		}
	}
	return false
}

// find looks for an address from which a client with exactly these principals gains.
func (c *comparison) find(principals ...principal.Principal) (g Gain, found bool) {
	client, hosts := c.clientOf(principals...)
	for _, client.Host = range hosts {
		mayReadOld, denial := c.from.decide(&client)
		mayReadNew, grant := c.to.decide(&client)
		if mayReadOld || !mayReadNew {
			continue
		}
		for _, who := range principals {
			g.Principals = append(g.Principals, who.Type+":"+who.Name)
		}
		g.IsUnprotected = grant == nil
		if by := cmp.Or(denial, grant); grant != nil && (denial != nil || by.Principal != "User:*") {
			g.Denied, g.DeniedHost = by.Principal, by.Host
		}
		return g, true
	}
	return g, false
}
