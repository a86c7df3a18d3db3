package image

import (
	"strings"

	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/internal/sortedmap"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// ACL is one access control entry. The numbers are those of the Kafka protocol.
type ACL struct {
	ID           ids.UUID
	ResourceType int8
	ResourceName string
	PatternType  int8
	Principal    string
	Host         string
	Operation    int8
	Permission   int8
}

// ACLs holds all access control entries. The zero value is empty.
type ACLs struct {
	byID sortedmap.Map[string, *ACL]
	// byResource and byPrincipal have the same entries, with the keys of resourceKey and principalKey.
	byResource, byPrincipal sortedmap.Map[string, *ACL]
}

// Get returns the entry with the given id, or nil.
func (a *ACLs) Get(id ids.UUID) *ACL {
	e, _ := sortedmap.Read(a.byID).Get(string(id[:]))
	return e
}

// Each calls f for all entries, sorted by id, until f returns false.
func (a *ACLs) Each(f func(*ACL) bool) {
	sortedmap.Read(a.byID).Scan(func(_ string, e *ACL) bool { return f(e) })
}

// EachWith calls f for the entries with the given resource name, principal and host, until f returns false.
// A nil argument selects all values. It may call f for other entries too.
func (a *ACLs) EachWith(name, principal, host *string, f func(*ACL) bool) {
	tree, prefix := a.byResource, ""
	switch {
	case name != nil && principal != nil && host != nil:
		prefix = joinKey(*name, *principal, *host)
	case name != nil && principal != nil:
		prefix = joinKey(*name, *principal)
	case name != nil:
		prefix = joinKey(*name)
	case principal != nil:
		tree, prefix = a.byPrincipal, joinKey(*principal)
	default:
		tree = a.byID
	}
	sortedmap.Read(tree).Ascend(prefix, func(k string, e *ACL) bool { return strings.HasPrefix(k, prefix) && f(e) })
}

func joinKey(parts ...string) string { return strings.Join(parts, "\x00") + "\x00" }

func (a *ACL) resourceKey() string {
	return joinKey(a.ResourceName, a.Principal, a.Host, string(a.ID[:]))
}

func (a *ACL) principalKey() string { return joinKey(a.Principal, string(a.ID[:])) }

// applyACLs returns the entries after the delta.
func (d *Delta) applyACLs() *ACLs {
	next := &ACLs{byResource: sortedmap.Copy(d.base.ACLs.byResource), byPrincipal: sortedmap.Copy(d.base.ACLs.byPrincipal)}
	next.byID, d.other.acls = applyEdit(d.acls, sameIf[*ACL](d.snapshot))
	for _, c := range d.other.acls {
		if c.Old != nil {
			sortedmap.Write(next.byResource).Delete(c.Old.resourceKey())
			sortedmap.Write(next.byPrincipal).Delete(c.Old.principalKey())
		}
		if c.New != nil {
			sortedmap.Write(next.byResource).Set(c.New.resourceKey(), c.New)
			sortedmap.Write(next.byPrincipal).Set(c.New.principalKey(), c.New)
		}
	}
	return next
}

// Len returns the number of entries.
func (a *ACLs) Len() int { return sortedmap.Read(a.byID).Len() }

func (d *Delta) replayACL(r *records.AccessControlEntryRecord) error {
	d.acls.set(string(r.ID[:]), &ACL{
		ID: r.ID, ResourceType: r.ResourceType, ResourceName: r.ResourceName, PatternType: r.PatternType,
		Principal: r.Principal, Host: r.Host, Operation: r.Operation, Permission: r.PermissionType,
	})
	return nil
}

func (d *Delta) removeACL(r *records.RemoveAccessControlEntryRecord) error {
	k := string(r.ID[:])
	if _, ok := d.acls.get(k); !ok {
		return replayErrorf("removal of the unknown access control entry %v", r.ID)
	}
	d.acls.remove(k)
	return nil
}
