package decide

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/controller/authz"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/security/principal"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// CreateACLs adds access control entries. An entry that exists already is not added again, and
// counts as a success.
func CreateACLs(e *Env, req *kmsg.CreateACLsRequest) (Decision, error) {
	resp := req.ResponseKind().(*kmsg.CreateACLsResponse)
	d := Decision{Atomic: true, Reply: resp}
	if slices.ContainsFunc(req.Creations, func(c kmsg.CreateACLsRequestCreation) bool {
		return principal.IsGroup(c.Principal) && checkACL(&c) == nil
	}) {
		if err := requireGroups(e, &d); err != nil {
			return Decision{}, err // for all entries, because an ALLOW must not be stored without the DENY beside it
		}
	}
	fresh := map[image.ACL]bool{} // new entries; their ids are zero
	for i := range req.Creations {
		err := checkACL(&req.Creations[i])
		if a := aclOf(&req.Creations[i]); err == nil && !e.hasACL(a) {
			fresh[a] = true
		}
		resp.Results = append(resp.Results, kmsg.CreateACLsResponseResult{ErrorCode: err.code(), ErrorMessage: err.message()})
	}
	for i := range req.Creations {
		a := aclOf(&req.Creations[i])
		if !fresh[a] {
			continue
		}
		delete(fresh, a)
		d.add(&records.AccessControlEntryRecord{ID: e.newID(), ResourceType: a.ResourceType, ResourceName: a.ResourceName, PatternType: a.PatternType,
			Principal: a.Principal, Host: a.Host, Operation: a.Operation, PermissionType: a.Permission}, 0)
	}
	if len(d.Records) > MaxRecords {
		return Decision{}, errTooManyRecords()
	}
	return d, nil
}

// hasACL reports whether an entry exists that differs from a only in its id.
func (e *Env) hasACL(a image.ACL) (found bool) {
	e.Image.ACLs.EachWith(&a.ResourceName, &a.Principal, &a.Host, func(known *image.ACL) bool {
		a.ID = known.ID
		found = a == *known
		return !found
	})
	return found
}

func aclOf(c *kmsg.CreateACLsRequestCreation) image.ACL {
	return image.ACL{ResourceType: int8(c.ResourceType), ResourceName: c.ResourceName, PatternType: int8(c.ResourcePatternType),
		Principal: c.Principal, Host: c.Host, Operation: int8(c.Operation), Permission: int8(c.PermissionType)}
}

func checkACL(c *kmsg.CreateACLsRequestCreation) *Error {
	switch {
	case c.ResourceType == kmsg.ACLResourceTypeCluster && c.ResourceName != authz.ClusterName:
		return errorf(kerr.InvalidRequest, "The only valid name for the CLUSTER resource is %s", authz.ClusterName)
	case c.ResourceName == "":
		return errorf(kerr.InvalidRequest, "Invalid empty resource name")
	case c.ResourceType <= kmsg.ACLResourceTypeAny:
		return errorf(kerr.InvalidRequest, "Invalid resourceType %v", c.ResourceType)
	case c.ResourcePatternType != kmsg.ACLResourcePatternTypeLiteral && c.ResourcePatternType != kmsg.ACLResourcePatternTypePrefixed:
		return errorf(kerr.InvalidRequest, "Invalid patternType %v", c.ResourcePatternType)
	case c.Operation <= kmsg.ACLOperationAny:
		return errorf(kerr.InvalidRequest, "Invalid operation %v", c.Operation)
	case c.PermissionType != kmsg.ACLPermissionTypeDeny && c.PermissionType != kmsg.ACLPermissionTypeAllow:
		return errorf(kerr.InvalidRequest, "Invalid permissionType %v", c.PermissionType)
	case c.Host == "":
		return errorf(kerr.InvalidRequest, "Host pattern cannot be null or empty")
	case strings.Contains(c.Host, "/") && !isHostRange(c.Host):
		return errorf(kerr.InvalidRequest, "Invalid CIDR notation '%s': write a range of addresses such as 10.0.0.0/8", c.Host)
	case !strings.Contains(c.Principal, ":"):
		return errorf(kerr.InvalidRequest, "Could not parse principal from `%s` (no colon is present separating the principal type from the principal name)", c.Principal)
	}
	return nil
}

func isHostRange(s string) bool {
	_, err := netip.ParsePrefix(s)
	return err == nil
}

// DeleteACLs removes the access control entries that match the filters.
func DeleteACLs(e *Env, req *kmsg.DeleteACLsRequest) (Decision, error) {
	resp := req.ResponseKind().(*kmsg.DeleteACLsResponse)
	d := Decision{Atomic: true, Reply: resp}
	removed := map[ids.UUID]bool{}
	for i := range req.Filters {
		r := &req.Filters[i]
		f := authz.Filter{ResourceType: r.ResourceType, ResourceName: r.ResourceName, PatternType: r.ResourcePatternType,
			Principal: r.Principal, Host: r.Host, Operation: r.Operation, Permission: r.PermissionType}
		out := kmsg.NewDeleteACLsResponseResult()
		f.Each(e.Image.ACLs, func(a *image.ACL) bool {
			out.MatchingACLs = append(out.MatchingACLs, matchingACL(a))
			if !removed[a.ID] {
				removed[a.ID] = true
				d.add(&records.RemoveAccessControlEntryRecord{ID: a.ID}, 0)
			}
			return len(d.Records) <= MaxRecords
		})
		if len(d.Records) > MaxRecords {
			return Decision{}, errorf(kerr.InvalidRequest, "Cannot remove more than %d acls in a single delete operation.", MaxRecords)
		}
		resp.Results = append(resp.Results, out)
	}
	return d, nil
}

func matchingACL(a *image.ACL) kmsg.DeleteACLsResponseResultMatchingACL {
	m := kmsg.NewDeleteACLsResponseResultMatchingACL()
	m.ResourceType, m.ResourceName, m.ResourcePatternType = kmsg.ACLResourceType(a.ResourceType), a.ResourceName, kmsg.ACLResourcePatternType(a.PatternType)
	m.Principal, m.Host = a.Principal, a.Host
	m.Operation, m.PermissionType = kmsg.ACLOperation(a.Operation), kmsg.ACLPermissionType(a.Permission)
	return m
}
