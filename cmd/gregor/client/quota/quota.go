// Package quota implements gregor quota, which shows and changes the quotas of users, client ids and addresses (KIP-546).
package quota

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/cmd/gregor/client/config"
	"github.com/gregorbroker/gregor/cmd/gregor/command"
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

// cell returns the name for a type as a column shows it.
func (e Entity) cell(kind string) string {
	switch name, ok := e[kind]; {
	case !ok:
		return "-"
	case name == nil:
		return "(default)"
	case *name == "-" || *name == "(default)":
		return `"` + *name + `"`
	default:
		return command.Text(*name)
	}
}

// Describe returns the quotas of the entities that contain e, sorted. If exact is set, it returns only those of e.
func Describe(ctx context.Context, cl *kgo.Client, e Entity, exact bool) (out []Quota, _ error) {
	req := kmsg.NewPtrDescribeClientQuotasRequest()
	req.Strict = exact
	for kind, name := range e {
		c := kmsg.DescribeClientQuotasRequestComponent{EntityType: kind, MatchType: kmsg.QuotasMatchTypeExact, Match: name}
		if name == nil {
			c.MatchType = kmsg.QuotasMatchTypeDefault
		}
		req.Components = append(req.Components, c)
	}
	resp, err := req.RequestWith(ctx, cl)
	if err == nil {
		err = config.NewError(resp.ErrorCode, resp.ErrorMessage)
	}
	if err != nil {
		return nil, err
	}
	type entry struct {
		cells  []string // in the order of sorting
		quotas []Quota
	}
	entries := make([]entry, len(resp.Entries))
	for i, found := range resp.Entries {
		of := Entity{}
		for _, part := range found.Entity {
			of[part.Type] = part.Name
		}
		for _, kind := range slices.Backward(EntityTypes) {
			entries[i].cells = append(entries[i].cells, of.cell(kind))
		}
		for _, v := range found.Values {
			entries[i].quotas = append(entries[i].quotas, Quota{of, v.Key, v.Value})
		}
	}
	slices.SortFunc(entries, func(a, b entry) int { return slices.Compare(a.cells, b.cells) })
	for _, found := range entries {
		slices.SortFunc(found.quotas, func(a, b Quota) int { return cmp.Compare(a.Key, b.Key) })
		out = append(out, found.quotas...)
	}
	return out, nil
}

// Alter sets and removes quotas of an entity, all or none of them.
func Alter(ctx context.Context, cl *kgo.Client, e Entity, set []Quota, remove []string) error {
	return alter(ctx, cl, e, set, remove, false)
}

func alter(ctx context.Context, cl *kgo.Client, e Entity, set []Quota, remove []string, validateOnly bool) error {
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
	return config.NewError(resp.Entries[0].ErrorCode, resp.Entries[0].ErrorMessage)
}
