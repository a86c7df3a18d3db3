package authz

import (
	"cmp"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Filter selects access control entries. A nil string selects all values.
type Filter struct {
	ResourceType kmsg.ACLResourceType
	ResourceName *string
	PatternType  kmsg.ACLResourcePatternType
	Principal    *string
	Host         *string
	Operation    kmsg.ACLOperation
	Permission   kmsg.ACLPermissionType
}

// Matches reports whether the filter selects an entry. If the filter's pattern type is MATCH, it
// selects all entries that apply to the resource with the name f.ResourceName.
func (f *Filter) Matches(a *image.ACL) bool {
	return (f.ResourceType == kmsg.ACLResourceTypeAny || int8(f.ResourceType) == a.ResourceType) &&
		(f.Operation == kmsg.ACLOperationAny || int8(f.Operation) == a.Operation) &&
		(f.Permission == kmsg.ACLPermissionTypeAny || int8(f.Permission) == a.Permission) &&
		(f.Principal == nil || *f.Principal == a.Principal) &&
		(f.Host == nil || *f.Host == a.Host) &&
		f.matchesPattern(a)
}

// Each calls yield for the entries that the filter selects, until yield returns false.
func (f *Filter) Each(acls *image.ACLs, yield func(*image.ACL) bool) {
	name := f.ResourceName
	if f.PatternType == kmsg.ACLResourcePatternTypeMatch { // entries with other names may apply
		name = nil
	}
	acls.EachWith(name, f.Principal, f.Host, func(a *image.ACL) bool { return !f.Matches(a) || yield(a) })
}

func (f *Filter) matchesPattern(a *image.ACL) bool {
	switch f.PatternType {
	case kmsg.ACLResourcePatternTypeAny:
		return f.ResourceName == nil || *f.ResourceName == a.ResourceName
	case kmsg.ACLResourcePatternTypeMatch:
		if f.ResourceName == nil || *f.ResourceName == a.ResourceName {
			return true
		}
		if a.PatternType == int8(kmsg.ACLResourcePatternTypePrefixed) {
			return strings.HasPrefix(*f.ResourceName, a.ResourceName)
		}
		return a.ResourceName == "*"
	}
	return int8(f.PatternType) == a.PatternType && (f.ResourceName == nil || *f.ResourceName == a.ResourceName)
}

// Describe returns the entries that a DescribeAcls request selects, grouped by resource pattern.
func Describe(acls *image.ACLs, r *kmsg.DescribeACLsRequest) *kmsg.DescribeACLsResponse {
	resp := r.ResponseKind().(*kmsg.DescribeACLsResponse)
	f := Filter{r.ResourceType, r.ResourceName, r.ResourcePatternType, r.Principal, r.Host, r.Operation, r.PermissionType}
	var found []*image.ACL
	f.Each(acls, func(a *image.ACL) bool {
		found = append(found, a)
		return true
	})
	slices.SortFunc(found, compareResource)
	for i, a := range found {
		if i == 0 || compareResource(found[i-1], a) != 0 {
			out := kmsg.NewDescribeACLsResponseResource()
			out.ResourceType, out.ResourceName = kmsg.ACLResourceType(a.ResourceType), a.ResourceName
			out.ResourcePatternType = kmsg.ACLResourcePatternType(a.PatternType)
			resp.Resources = append(resp.Resources, out)
		}
		e := kmsg.NewDescribeACLsResponseResourceACL()
		e.Principal, e.Host = a.Principal, a.Host
		e.Operation, e.PermissionType = kmsg.ACLOperation(a.Operation), kmsg.ACLPermissionType(a.Permission)
		last := &resp.Resources[len(resp.Resources)-1]
		last.ACLs = append(last.ACLs, e)
	}
	return resp
}

func compareResource(a, b *image.ACL) int {
	return cmp.Or(compareKind(a, b), strings.Compare(a.ResourceName, b.ResourceName))
}
