package access

import (
	"cmp"
	"context"
	"net/netip"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tools/admin/quota"
	"github.com/gregorbroker/gregor/tools/cli"
	"github.com/gregorbroker/gregor/tools/console/web"
)

func quotaOrders() web.Orders[limits] {
	orders := web.Orders[limits]{}
	for _, k := range limitKinds {
		orders[k.key] = func(a, b limits) int { return cmp.Compare(a.get(k.key).Value, b.get(k.key).Value) }
	}
	return orders
}

// mayLimit reports whether the quotas of an entity can apply to a user's requests.
func mayLimit(e quota.Entity, user string) bool {
	_, isAddress := e["ip"]
	return !isAddress && (e["user"] == nil || *e["user"] == user)
}

func listQuotas(r *web.Request) (web.View, error) {
	quotas, err := quota.Describe(r.Context(), r.Client, nil, false)
	if err != nil {
		return web.View{}, web.Explained(r, "quota list", err)
	}
	all := limitsOf(quotas)
	if user := r.Param("user"); user != "" {
		all = slices.DeleteFunc(all, func(l limits) bool { return !mayLimit(l.entity, user) })
	}
	columns := slices.DeleteFunc(slices.Clone(limitKinds), func(k limitKind) bool {
		return !slices.ContainsFunc(all, func(l limits) bool { return l.get(k.key).Key != "" })
	})
	rows, paging := web.List(r, all, func(l limits) string { return entityText(l.entity) }, quotaOrders())
	return web.View{Title: "Quotas", Body: quotasPage(r, columns, rows, paging)}, nil
}

func readLimits(r *web.Request, e quota.Entity) (limits, error) {
	quotas, err := quota.Describe(r.Context(), r.Client, e, true)
	return limits{e, quotas}, web.Explained(r, "quota list", err)
}

// namedLimits returns the quotas of the entity that the address names.
func namedLimits(r *web.Request) (limits, error) {
	e, err := entityOf(r.Param)
	if err != nil {
		return limits{}, err
	}
	return readLimits(r, e)
}

func addQuotasForm(r *web.Request) (web.View, error) {
	if r.Param("for") == "ip" {
		return web.View{Title: "Limit connections", Parents: []web.Link{web.Quotas}, Body: addQuotaFields(r, quota.Entity{"ip": nil}, "ip")}, nil
	}
	return web.View{Title: "Set quotas", Parents: []web.Link{web.Quotas}, Body: addQuotaFields(r, nil, "user", "client-id")}, nil
}

func planAddQuotas(r *web.Request) (web.Plan, error) {
	e, err := entityOf(r.Field)
	if err == nil {
		err = cli.CheckUserName(r.Context(), r.Field("user"), true)
	}
	if err != nil {
		return web.Plan{}, err
	}
	if ip := e["ip"]; ip != nil {
		if _, err := netip.ParseAddr(*ip); err != nil { // a broker would look a name up
			return web.Plan{}, web.Invalid("Write an IP address, such as 192.0.2.7.")
		}
	}
	if !slices.ContainsFunc(e.Keys(), func(key string) bool { return r.Field(key) != "" }) {
		return web.Plan{}, web.Invalid("Write at least one limit.")
	}
	before, err := readLimits(r, e)
	if err != nil {
		return web.Plan{}, err
	}
	return planLimits(before, func(key string) string { return cmp.Or(r.Field(key), before.text(key)) }, "Set quotas")
}

func editQuotasForm(r *web.Request) (web.View, error) {
	l, err := namedLimits(r)
	return web.View{Title: "Change the quotas of " + entityText(l.entity), Parents: []web.Link{web.Quotas}, Body: editQuotaFields(r, l)}, err
}

func planEditQuotas(r *web.Request) (web.Plan, error) {
	before, err := namedLimits(r)
	if err != nil {
		return web.Plan{}, err
	}
	wanted := func(key string) string {
		if r.Field(key) == firstShown(r, before, key) { // the user has not touched the field, but somebody else may have changed the limit
			return before.text(key)
		}
		return r.Field(key)
	}
	return planLimits(before, wanted, "Change quotas")
}

// firstShownPrefix begins the name of the hidden field with the result of firstShown.
const firstShownPrefix = "was-"

// firstShown returns a limit as the form showed it when the user opened the form.
func firstShown(r *web.Request, now limits, key string) string {
	if r.PostForm.Has(firstShownPrefix + key) {
		return r.PostForm.Get(firstShownPrefix + key)
	}
	return now.text(key)
}

func removeQuotasForm(r *web.Request) (web.View, error) {
	e, err := entityOf(r.Param)
	return web.View{Title: "Remove the quotas of " + entityText(e), Parents: []web.Link{web.Quotas}}, err
}

func planRemoveQuotas(r *web.Request) (web.Plan, error) {
	before, err := namedLimits(r)
	if err != nil {
		return web.Plan{}, err
	}
	return planLimits(before, func(string) string { return "" }, "Remove quotas")
}

// limitChange is a row of a preview. "" means that the limit is not set.
type limitChange struct{ title, before, after string }

// planLimits plans the change to the limits that wanted() returns for each key. "" removes a limit.
func planLimits(before limits, wanted func(key string) string, button string) (web.Plan, error) {
	var changes []limitChange
	var keys, set, unset []string
	for _, k := range kindsOf(before.entity) {
		old, text := before.text(k.key), wanted(k.key)
		if text == old {
			continue
		}
		if text == "" {
			changes = append(changes, limitChange{k.title, old, ""})
			keys = append(keys, k.key)
			unset = append(unset, k.key)
			continue
		}
		q, err := before.entity.Parse(k.key + "=" + text)
		if err != nil {
			return web.Plan{}, web.Invalid("%s: write a value above 0, such as %s.", k.title, k.example)
		}
		if q.Limit() != old {
			changes = append(changes, limitChange{k.title, old, q.Limit()})
			keys = append(keys, k.key)
			set = append(set, k.key+"="+text)
		}
	}
	if len(changes) == 0 {
		return web.Plan{Preview: nothingToDo("No limit would change.")}, nil
	}
	plan := web.Plan{Preview: quotasPreview(before.entity, changes, len(unset) > 0), Button: button, Next: web.Quotas.URL}
	plan.Check = func(ctx context.Context, cl *kgo.Client) error {
		return quota.CheckUnchanged(ctx, cl, before.entity, before.quotas, keys)
	}
	if len(set) > 0 {
		plan.Commands = append(plan.Commands, quotaCommand("set", before.entity, set))
	}
	if len(unset) > 0 {
		plan.Commands = append(plan.Commands, quotaCommand("unset", before.entity, unset))
	}
	return plan, nil
}
