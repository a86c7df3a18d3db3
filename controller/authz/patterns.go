package authz

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/internal/sortedmap"
	"github.com/gregorbroker/gregor/protocol/security/principal"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// patternList has the patterns of one resource type and pattern type, by name. Versions of a list share the
// nodes of their trees, so a change copies only one path.
type patternList struct {
	byName sortedmap.Map[string, *pattern]
}

// pattern has the entries of one resource pattern.
type pattern struct {
	name string
	// entries has the name of the principal as its key. The slices are read-only.
	entries sortedmap.Map[string, []entry]
	// groups is like entries, for the principals that are groups.
	groups sortedmap.Map[string, []entry]
}

// entry is an access control entry, prepared for comparisons.
type entry struct {
	who principal.Principal
	// hosts is the address or the range of addresses; unused if anyHost is set.
	hosts   netip.Prefix
	anyHost bool
	allows  bool
	// operations has a bit for each operation that the entry allows or denies.
	operations int32
	acl        *image.ACL
}

// verdict collects the entries that apply to one request.
type verdict struct {
	client *Client
	groups principal.Groups // see Rules.groupsOf
	bit    int32            // the bit of the requested operation
	found  bool             // a pattern matches the resource
	denied bool
	by     *image.ACL // the entry that denies the operation; if there is none, an entry that allows it
}

// add collects the entries of a matching pattern. It returns true if one of these entries denies the
// operation.
func (v *verdict) add(p *pattern) bool {
	v.found = true
	return v.addOf(p, &everyone) || v.addOf(p, &v.client.Principal) || sortedmap.Read(p.groups).Len() > 0 && v.addGroups(p)
}

// addGroups collects the entries that the pattern has for the client's groups. Group:* matches the members of any group.
func (v *verdict) addGroups(p *pattern) bool {
	groups := sortedmap.Read(p.groups)
	if v.groups == principal.UnknownGroups {
		groups.Scan(func(_ string, entries []entry) bool {
			if trial := *v; trial.addEntries(entries, principal.Group) { // only an entry that denies counts
				v.by, v.denied = trial.by, true
			}
			return !v.denied
		})
		return v.denied
	}
	ofAny, _ := groups.Get("*")
	return v.groups.Any(func(name string) bool {
		entries, _ := groups.Get(name)
		return v.addEntries(ofAny, principal.Group) || v.addEntries(entries, principal.Group)
	})
}

// entriesOf returns the tree that has the entries of a principal.
func (p *pattern) entriesOf(who *principal.Principal) sortedmap.Map[string, []entry] {
	if who.Type == principal.Group {
		return p.groups
	}
	return p.entries
}

// addOf collects the entries that the pattern has for one principal.
func (v *verdict) addOf(p *pattern, who *principal.Principal) bool {
	entries, _ := sortedmap.Read(p.entriesOf(who)).Get(who.Name)
	return v.addEntries(entries, who.Type)
}

func (v *verdict) addEntries(entries []entry, principalType string) bool {
	for i := range entries {
		e := &entries[i]
		if e.operations&v.bit == 0 || e.who.Type != principalType || !e.anyHost && !e.hosts.Contains(v.client.Host) {
			continue
		}
		if v.by = e.acl; !e.allows {
			v.denied = true
			return true
		}
	}
	return false
}

// lastUpTo returns the last pattern whose name does not sort after the given name, or nil.
func (l *patternList) lastUpTo(name string) (last *pattern) {
	sortedmap.Read(l.byName).Descend(name, func(_ string, p *pattern) bool {
		last = p
		return false
	})
	return last
}

// find returns the pattern with the given name, or nil.
func (l *patternList) find(name string) *pattern {
	p, _ := sortedmap.Read(l.byName).Get(name)
	return p
}

// eachPrefixOf adds the entries of all patterns that are a prefix of the given name. It returns true
// if one of these entries denies the operation.
//
// First it finds the last pattern, in sorted order, that is not greater than the name. Every other
// pattern that is a prefix of the name is also a prefix of the pattern found. So the search continues
// with the common prefix of the name and the pattern found.
func (l *patternList) eachPrefixOf(name string, v *verdict) bool {
	for name != "" {
		p := l.lastUpTo(name)
		if p == nil {
			return false
		}
		shared := sharedPrefix(p.name, name)
		if shared == len(p.name) {
			if v.add(p) {
				return true
			}
			shared--
		}
		name = name[:max(shared, 0)]
	}
	return false
}

func sharedPrefix(a, b string) int {
	n := min(len(a), len(b))
	for i := range n {
		if a[i] != b[i] {
			return i
		}
	}
	return n
}

// newEntry prepares an access control entry for comparisons with requests.
func newEntry(a *image.ACL) entry {
	e := entry{acl: a, anyHost: a.Host == "*", allows: a.Permission == int8(kmsg.ACLPermissionTypeAllow)}
	e.who, _ = parsePrincipal(a.Principal)
	if !e.anyHost {
		e.hosts = ParseHosts(a.Host)
	}
	e.operations = covered(kmsg.ACLOperation(a.Operation), e.allows)
	return e
}

// ParseHosts parses an address or a CIDR range. Other texts, such as the name of a host,
// match no client, as in Kafka.
func ParseHosts(s string) netip.Prefix {
	if p, err := netip.ParsePrefix(s); err == nil {
		return p
	}
	a, err := netip.ParseAddr(s)
	if err != nil {
		return netip.Prefix{}
	}
	a = a.Unmap()
	return netip.PrefixFrom(a, a.BitLen())
}

// covered() returns all operations that an entry with the operation op allows or denies. For example,
// an entry that allows READ also allows DESCRIBE. Each operation is one bit of the result.
func covered(op kmsg.ACLOperation, allows bool) int32 {
	if op == kmsg.ACLOperationAll {
		return -1
	}
	set := int32(1) << op
	if !allows {
		return set
	}
	switch op {
	case kmsg.ACLOperationRead, kmsg.ACLOperationWrite, kmsg.ACLOperationDelete, kmsg.ACLOperationAlter:
		set |= 1 << kmsg.ACLOperationDescribe
	case kmsg.ACLOperationAlterConfigs:
		set |= 1 << kmsg.ACLOperationDescribeConfigs
	}
	return set
}

// Apply returns the rules after changes of the access control entries. It copies only the patterns
// that change. Before the first call of Apply, the rules refuse all clients except super users.
func (r *Rules) Apply(changes []image.Change[*image.ACL]) *Rules {
	if r == nil || r.loaded && len(changes) == 0 {
		return r
	}
	next := *r
	next.loaded = true
	for t := range next.lists {
		l, was := &next.lists[t], &r.lists[t]
		l.literal.byName, l.prefixed.byName = sortedmap.Copy(was.literal.byName), sortedmap.Copy(was.prefixed.byName)
	}
	copied := map[*pattern]bool{}
	for _, c := range changes {
		if a := c.Old; a != nil {
			next.ofHosts -= hostsOf(a)
			next.edit(a, copied, func(old []entry) []entry {
				return slices.DeleteFunc(slices.Clone(old), func(e entry) bool { return e.acl.ID == a.ID })
			})
		}
		if a := c.New; a != nil {
			next.ofHosts += hostsOf(a)
			next.edit(a, copied, func(old []entry) []entry { return append([]entry{newEntry(a)}, old...) })
		}
	}
	return &next
}

// hostsOf returns 1 if an entry applies only to clients with certain addresses, and 0 otherwise.
func hostsOf(a *image.ACL) int {
	if a.Host == "*" {
		return 0
	}
	return 1
}

// listOf returns the list that an entry belongs to. It returns nil if the entry cannot apply to any
// resource.
func (r *Rules) listOf(a *image.ACL) *patternList {
	if a.ResourceType < 0 || a.ResourceType >= int8(resourceTypes) {
		return nil
	}
	switch kmsg.ACLResourcePatternType(a.PatternType) {
	case kmsg.ACLResourcePatternTypeLiteral:
		return &r.lists[a.ResourceType].literal
	case kmsg.ACLResourcePatternTypePrefixed:
		return &r.lists[a.ResourceType].prefixed
	}
	return nil
}

func compareKind(a, b *image.ACL) int {
	return cmp.Or(cmp.Compare(a.ResourceType, b.ResourceType), cmp.Compare(a.PatternType, b.PatternType))
}

// edit replaces the entries that have the pattern and the principal of a. The set `copied` has the patterns that
// older rules do not share.
func (r *Rules) edit(a *image.ACL, copied map[*pattern]bool, change func(old []entry) []entry) {
	l := r.listOf(a)
	if l == nil {
		return
	}
	p := l.find(a.ResourceName)
	if !copied[p] {
		old := cmp.Or(p, &pattern{})
		p = &pattern{name: a.ResourceName, entries: sortedmap.Copy(old.entries), groups: sortedmap.Copy(old.groups)}
		copied[p] = true
		sortedmap.Write(l.byName).Set(p.name, p)
	}
	who, _ := parsePrincipal(a.Principal)
	tree := sortedmap.Write(p.entriesOf(&who))
	old, _ := tree.Get(who.Name)
	if entries := change(old); len(entries) > 0 {
		tree.Set(who.Name, entries)
		return
	}
	tree.Delete(who.Name)
	if sortedmap.Read(p.entries).Len()+sortedmap.Read(p.groups).Len() == 0 {
		sortedmap.Write(l.byName).Delete(p.name)
	}
}
