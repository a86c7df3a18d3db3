package acl

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Binding is an ACL with the numbers of the protocol.
type Binding struct {
	Resource   int8
	Name       string
	Pattern    int8
	Principal  string
	Host       string
	Operation  int8
	Permission int8
}

// Entry returns the binding as people and scripts read it.
func (b Binding) Entry() Entry {
	f := b.filter()
	return Entry{
		Permission: f.PermissionType.String(), Principal: b.Principal, Operation: OperationName(f.Operation),
		Resource: f.ResourceType.String(), Name: b.Name, Pattern: f.ResourcePatternType.String(), Host: b.Host,
	}
}

// Binding is the inverse of Binding.Entry. A value that kmsg does not know matches nothing.
func (e Entry) Binding() Binding {
	resource, _ := kmsg.ParseACLResourceType(e.Resource)
	pattern, _ := kmsg.ParseACLResourcePatternType(e.Pattern)
	operation, _ := ParseOperation(e.Operation)
	permission, _ := kmsg.ParseACLPermissionType(e.Permission)
	return Binding{Resource: int8(resource), Name: e.Name, Pattern: int8(pattern), Principal: e.Principal, Host: e.Host,
		Operation: int8(operation), Permission: int8(permission)}
}

// String returns a text such as "ALLOW User:app READ on TOPIC orders".
func (b Binding) String() string {
	e := b.Entry()
	text := fmt.Sprintf("%s %s %s on %s %s", e.Permission, e.Principal, e.Operation, e.Resource, e.Name)
	if b.Pattern == int8(kmsg.ACLResourcePatternTypePrefixed) {
		text += " (prefix)"
	}
	if b.Host != anyHost {
		text += " from " + b.Host
	}
	return text
}

// filter matches only this binding.
func (b Binding) filter() Filter {
	return Filter{
		ResourceType: kmsg.ACLResourceType(b.Resource), ResourceName: &b.Name,
		ResourcePatternType: kmsg.ACLResourcePatternType(b.Pattern), Principal: &b.Principal, Host: &b.Host,
		Operation: kmsg.ACLOperation(b.Operation), PermissionType: kmsg.ACLPermissionType(b.Permission),
	}
}

func (b Binding) creation() kmsg.CreateACLsRequestCreation {
	f := b.filter()
	return kmsg.CreateACLsRequestCreation{
		ResourceType: f.ResourceType, ResourceName: b.Name, ResourcePatternType: f.ResourcePatternType,
		Principal: b.Principal, Host: b.Host, Operation: f.Operation, PermissionType: f.PermissionType,
	}
}

// BindingOf returns the binding that a request creates.
func BindingOf(c *kmsg.CreateACLsRequestCreation) Binding {
	return Binding{Resource: int8(c.ResourceType), Name: c.ResourceName, Pattern: int8(c.ResourcePatternType),
		Principal: c.Principal, Host: c.Host, Operation: int8(c.Operation), Permission: int8(c.PermissionType)}
}

// Without returns the entries that are not among the others, in an order that does not depend on the broker.
func Without(entries, others []Binding) []Binding {
	rest := map[Binding]bool{}
	for _, a := range entries {
		rest[a] = true
	}
	for _, a := range others {
		delete(rest, a)
	}
	return slices.SortedFunc(maps.Keys(rest), func(a, b Binding) int {
		return cmp.Or(cmp.Compare(a.Principal, b.Principal), cmp.Compare(a.Resource, b.Resource),
			cmp.Compare(a.Name, b.Name), cmp.Compare(a.Pattern, b.Pattern), cmp.Compare(a.Operation, b.Operation),
			cmp.Compare(a.Host, b.Host), cmp.Compare(a.Permission, b.Permission))
	})
}
