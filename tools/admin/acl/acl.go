// Package acl shows and changes access control entries.
package acl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/twmb/franz-go/pkg/kmsg"
	"slices"
)

// Entry is a Binding as commands print it. Its JSON names must not change, because scripts use them.
type Entry struct {
	Permission string `json:"permission"` // ALLOW or DENY
	Principal  string `json:"principal"`
	Operation  string `json:"operation"`
	Resource   string `json:"resource"` // TOPIC, GROUP, …
	Name       string `json:"name"`
	Pattern    string `json:"pattern"` // LITERAL or PREFIXED
	Host       string `json:"host"`
}

// Filter chooses entries. A field that is nil or ANY matches everything.
type Filter = kmsg.DeleteACLsRequestFilter

// AnyEntry returns a filter that matches every entry.
func AnyEntry() Filter {
	return Filter{ResourceType: kmsg.ACLResourceTypeAny, ResourcePatternType: kmsg.ACLResourcePatternTypeAny, Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny}
}

// Describe returns the bindings that a filter matches, in the broker's order.
func Describe(ctx context.Context, cl kmsg.Requestor, f Filter) ([]Binding, error) {
	req := kmsg.NewPtrDescribeACLsRequest()
	req.ResourceType, req.ResourceName, req.ResourcePatternType = f.ResourceType, f.ResourceName, f.ResourcePatternType
	req.Principal, req.Host, req.Operation, req.PermissionType = f.Principal, f.Host, f.Operation, f.PermissionType
	resp, err := req.RequestWith(ctx, cl)
	if err == nil {
		err = admin.NewError(resp.ErrorCode, resp.ErrorMessage)
	}
	if err != nil {
		return nil, err
	}
	var out []Binding
	for _, r := range resp.Resources {
		for _, a := range r.ACLs {
			out = append(out, Binding{Resource: int8(r.ResourceType), Name: r.ResourceName,
				Pattern: int8(r.ResourcePatternType), Principal: a.Principal, Host: a.Host,
				Operation: int8(a.Operation), Permission: int8(a.PermissionType)})
		}
	}
	return out, nil
}

// List returns the entries that a filter matches, sorted by resource.
func List(ctx context.Context, cl kmsg.Requestor, f Filter) (out []Entry, _ error) {
	found, err := Describe(ctx, cl, f)
	if err != nil {
		return nil, err
	}
	for _, b := range found {
		out = append(out, b.Entry())
	}
	slices.SortFunc(out, func(a, b Entry) int {
		return cmp.Or(cmp.Compare(a.Resource, b.Resource), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Pattern, b.Pattern), cmp.Compare(a.Principal, b.Principal),
			cmp.Compare(a.Permission, b.Permission), cmp.Compare(a.Operation, b.Operation), cmp.Compare(a.Host, b.Host))
	})
	return out, nil
}

// Add adds entries. Entries that already exist remain unchanged.
func Add(ctx context.Context, cl kmsg.Requestor, entries []kmsg.CreateACLsRequestCreation) error {
	_, err := AddEach(ctx, cl, entries)
	return err
}

// AddEach returns the entries that were added, and the errors of the others.
func AddEach(ctx context.Context, cl kmsg.Requestor, entries []kmsg.CreateACLsRequestCreation) (added []Entry, _ error) {
	req := kmsg.NewPtrCreateACLsRequest()
	req.Creations = entries
	resp, err := req.RequestWith(ctx, cl)
	if err != nil {
		return nil, err
	}
	if len(resp.Results) != len(entries) {
		return nil, errIncomplete
	}
	var failed []error
	for i, r := range resp.Results {
		c := &entries[i]
		if err := admin.NewError(r.ErrorCode, r.ErrorMessage); err != nil {
			failed = append(failed, fmt.Errorf("%s: %w", OperationName(c.Operation), err))
		} else {
			added = append(added, BindingOf(c).Entry())
		}
	}
	return added, errors.Join(failed...)
}

// PlanAdd returns what add would. CreateAcls cannot only validate, but DescribeAcls also fails without an authorizer.
func PlanAdd(ctx context.Context, cl kmsg.Requestor, entries []kmsg.CreateACLsRequestCreation) (out []Entry, _ error) {
	f := AnyEntry()
	f.Principal = &entries[0].Principal
	if _, err := List(ctx, cl, f); err != nil {
		return nil, err
	}
	for i := range entries {
		out = append(out, BindingOf(&entries[i]).Entry())
	}
	return out, nil
}

// ListEach returns the entries that any of the filters matches, each once. Remove would remove these.
func ListEach(ctx context.Context, cl kmsg.Requestor, filters []Filter) (out []Entry, _ error) {
	seen := map[Entry]bool{}
	for _, f := range filters {
		found, err := List(ctx, cl, f)
		if err != nil {
			return nil, err
		}
		for _, e := range found {
			if !seen[e] {
				seen[e], out = true, append(out, e)
			}
		}
	}
	return out, nil
}

var errIncomplete = errors.New("the broker did not answer for all entries; check them with 'gregor acl list'")

// Remove removes the entries that the filters match. It returns the removed entries, and the errors of the others.
func Remove(ctx context.Context, cl kmsg.Requestor, filters []Filter) (removed []Entry, _ error) {
	req := kmsg.NewPtrDeleteACLsRequest()
	req.Filters = filters
	resp, err := req.RequestWith(ctx, cl)
	if err != nil {
		return nil, err
	}
	if len(resp.Results) != len(filters) {
		return nil, errIncomplete
	}
	var failed []error
	for _, r := range resp.Results {
		failed = append(failed, admin.NewError(r.ErrorCode, r.ErrorMessage))
		for _, a := range r.MatchingACLs {
			if err := admin.NewError(a.ErrorCode, a.ErrorMessage); err != nil {
				failed = append(failed, fmt.Errorf("%s: %w", OperationName(a.Operation), err))
			} else {
				b := Binding{Resource: int8(a.ResourceType), Name: a.ResourceName, Pattern: int8(a.ResourcePatternType),
					Principal: a.Principal, Host: a.Host,
					Operation: int8(a.Operation), Permission: int8(a.PermissionType)}
				removed = append(removed, b.Entry())
			}
		}
	}
	return removed, errors.Join(failed...)
}
