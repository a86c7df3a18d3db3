// Package quota shows and changes the quotas of users, client ids and addresses (KIP-546).
package quota

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/human"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"maps"
	"slices"
)

// Quota is one limit. Its JSON names must not change, because scripts use them.
type Quota struct {
	Entity Entity  `json:"entity"`
	Key    string  `json:"key"`
	Value  float64 `json:"value"`
}

// Entity says whom a quota limits. It maps user, client-id or ip to a name, or to nil for the default.
type Entity map[string]*string

// EntityTypes are the keys of an Entity, in the order of the columns.
var EntityTypes = []string{"user", "client-id", "ip"}

// Cell returns the name for a type as a column shows it.
func (e Entity) Cell(kind string) string {
	switch name, ok := e[kind]; {
	case !ok:
		return "-"
	case name == nil:
		return "(default)"
	case *name == "-" || *name == "(default)":
		return `"` + *name + `"`
	default:
		return human.Text(*name)
	}
}

// Describe returns the quotas of the entities that contain e, sorted. If exact is set, it returns only those of e.
func Describe(ctx context.Context, cl *kgo.Client, e Entity, exact bool) ([]Quota, error) {
	found, err := Find(ctx, cl, e, nil, exact)
	return slices.SortedFunc(slices.Values(slices.Concat(found...)), compareQuotas), err
}

func compareQuotas(a, b Quota) int {
	for _, kind := range slices.Backward(EntityTypes) {
		if order := cmp.Compare(a.Entity.Cell(kind), b.Entity.Cell(kind)); order != 0 {
			return order
		}
	}
	return cmp.Compare(a.Key, b.Key)
}

// Find returns the quotas of each entity that contains e, and any name or the default of the types in anyOf. If exact
// is set, an entity has no other types. The order is the broker's, and no list is empty.
func Find(ctx context.Context, cl *kgo.Client, e Entity, anyOf []string, exact bool) (out [][]Quota, _ error) {
	req := kmsg.NewPtrDescribeClientQuotasRequest()
	req.Strict = exact
	for kind, name := range e {
		c := kmsg.DescribeClientQuotasRequestComponent{EntityType: kind, MatchType: kmsg.QuotasMatchTypeExact, Match: name}
		if name == nil {
			c.MatchType = kmsg.QuotasMatchTypeDefault
		}
		req.Components = append(req.Components, c)
	}
	for _, kind := range anyOf {
		req.Components = append(req.Components, kmsg.DescribeClientQuotasRequestComponent{EntityType: kind, MatchType: kmsg.QuotasMatchTypeAny})
	}
	resp, err := req.RequestWith(ctx, cl)
	if err != nil {
		return nil, err
	}
	for _, found := range resp.Entries {
		of := Entity{}
		for _, part := range found.Entity {
			of[part.Type] = part.Name
		}
		var quotas []Quota
		for _, v := range found.Values {
			quotas = append(quotas, Quota{of, v.Key, v.Value})
		}
		if quotas != nil {
			out = append(out, quotas)
		}
	}
	return out, admin.NewError(resp.ErrorCode, resp.ErrorMessage)
}

// CheckUnchanged fails unless the keys of an entity still have the values in before, or are still not set.
func CheckUnchanged(ctx context.Context, cl *kgo.Client, e Entity, before []Quota, keys []string) error {
	now, err := Describe(ctx, cl, e, true)
	if err != nil {
		return err
	}
	for _, key := range keys {
		if old, current := LimitIn(before, key), LimitIn(now, key); current != old {
			return fmt.Errorf("%s was changed after the preview, from %s to %s", key, cmp.Or(old, "no limit"), cmp.Or(current, "no limit"))
		}
	}
	return nil
}

// Alter sets and removes quotas of an entity, all or none of them.
func Alter(ctx context.Context, cl *kgo.Client, e Entity, set []Quota, remove []string, validateOnly bool) error {
	var entry kmsg.AlterClientQuotasRequestEntry
	for _, kind := range slices.Sorted(maps.Keys(e)) {
		entry.Entity = append(entry.Entity, kmsg.AlterClientQuotasRequestEntryEntity{Type: kind, Name: e[kind]})
	}
	for _, q := range set {
		entry.Ops = append(entry.Ops, kmsg.AlterClientQuotasRequestEntryOp{Key: q.Key, Value: q.Value})
	}
	for _, key := range remove {
		entry.Ops = append(entry.Ops, kmsg.AlterClientQuotasRequestEntryOp{Key: key, Remove: true})
	}
	req := kmsg.NewPtrAlterClientQuotasRequest()
	req.Entries, req.ValidateOnly = append(req.Entries, entry), validateOnly
	resp, err := req.RequestWith(ctx, cl)
	if err != nil {
		return err
	}
	if len(resp.Entries) != 1 {
		return errors.New("the broker did not answer for the quotas")
	}
	return admin.NewError(resp.Entries[0].ErrorCode, resp.Entries[0].ErrorMessage)
}
