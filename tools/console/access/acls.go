package access

import (
	"cmp"
	"errors"
	"net/http"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tools/admin/acl"
	"github.com/gregorbroker/gregor/tools/console/web"
)

var ruleOrders = web.Orders[rule]{
	"principal":  func(a, b rule) int { return cmp.Compare(a.Principal, b.Principal) },
	"permission": func(a, b rule) int { return cmp.Compare(a.Permission, b.Permission) },
	"resource":   func(a, b rule) int { return cmp.Or(cmp.Compare(a.Resource, b.Resource), cmp.Compare(a.Name, b.Name)) },
}

func listACLs(r *web.Request) (web.View, error) {
	entries, err := acl.List(r.Context(), r.Client, acl.AnyEntry())
	if errors.Is(err, kerr.SecurityDisabled) {
		return web.View{Title: "ACLs", Body: noAuthorizer()}, nil
	} else if err != nil {
		return web.View{}, web.Explained(r, "acl list", err)
	}
	all := rulesOf(entries)
	hidesGroups := false
	if principal := r.Param("principal"); principal != "" {
		hidesGroups = slices.ContainsFunc(all, func(u rule) bool { return u.isForGroup() && !u.concerns(principal) })
		all = slices.DeleteFunc(all, func(u rule) bool { return !u.concerns(principal) })
	}
	rows, paging := web.List(r, all, rule.searchText, ruleOrders)
	return web.View{Title: "ACLs", Body: aclsPage(r, rows, paging, hidesGroups)}, nil
}

func resourceOptions() (options []web.Option) {
	for _, t := range resourceTypes {
		options = append(options, web.Option{Value: t.name, Text: strings.ToUpper(t.one[:1]) + t.one[1:]})
	}
	return options
}

// chosen returns the operations whose checkboxes are set.
func chosen(r *web.Request, operations []string) []string {
	return slices.DeleteFunc(slices.Clone(operations), func(o string) bool { return r.Field(word(o)) == "" })
}

// typedRule returns the rule in the form of gregor acl allow or deny.
func typedRule(r *web.Request, verb string) (rule, error) {
	u := rule{acl.Entry{Permission: strings.ToUpper(verb), Principal: r.Field("principal"), Resource: r.Field("resource"), Name: r.Field("name"),
		Pattern: "LITERAL", Host: cmp.Or(r.Field("host"), "*")}, chosen(r, operations)}
	if r.Field("prefixed") != "" {
		u.Pattern = "PREFIXED"
	}
	t, known := typeOf(u.Resource)
	switch {
	case !known:
		return u, web.Invalid("Choose a type of resource.")
	case u.Resource == "CLUSTER" && (u.Name != "" && u.Name != clusterName || u.Pattern != "LITERAL"):
		return u, web.Invalid("The cluster has no name or prefix. Leave both empty.")
	case u.Resource == "CLUSTER":
		u.Name = clusterName
	case u.Name == "":
		return u, web.Invalid("Write the name of the %s, or * for all %s.", t.one, t.all)
	}
	if len(u.operations) == 0 {
		return u, web.Invalid("Choose at least one operation.")
	}
	return u, nil
}

// addACLs returns the action of gregor acl allow or deny.
func addACLs(verb, button string) web.Action {
	form := func(r *web.Request) (web.View, error) {
		return web.View{Title: button + " operations", Parents: []web.Link{web.ACLs}, Body: ruleFields(r)}, nil
	}
	plan := func(r *web.Request) (web.Plan, error) {
		u, err := typedRule(r, verb)
		if err != nil {
			return web.Plan{}, err
		}
		warnings, err := acl.CheckAll(r.Context(), r.Client, u.bindings())
		if err != nil {
			return web.Plan{}, web.Invalid("%v.", err)
		}
		stored, err := u.stored(r.Context(), r.Client)
		if err != nil {
			return web.Plan{}, explainACLs(r, err)
		}
		if u.operations = slices.DeleteFunc(u.operations, func(o string) bool { return slices.Contains(stored, o) }); len(u.operations) == 0 {
			return web.Plan{Preview: nothingToDo("These entries exist already.")}, nil
		}
		c := u.command(verb)
		if u.Host != "*" {
			c = c.Flag("host", u.Host)
		}
		preview := addPreview(r, u, warnings)
		return web.Plan{Preview: preview, Commands: []web.Command{c}, Button: button, Check: u.hasStill(stored),
			Next: web.URL(web.ACLs.URL, "principal", u.Principal)}, nil
	}
	return web.Action{Needs: web.OnCluster(kmsg.ACLOperationAlter), Form: form, Plan: plan}
}

func explainACLs(r *web.Request, err error) error {
	if errors.Is(err, kerr.SecurityDisabled) {
		return web.Invalid("The cluster has no authorizer, so it stores no ACLs. " +
			"The ACLs page explains how to enable one.")
	}
	return web.Explained(r, "acl list", err)
}

// namedRule returns the rule that the address names, with the operations that it has now.
func namedRule(r *web.Request) (u rule, err error) {
	u.Entry = acl.Entry{Permission: r.Param("permission"), Principal: r.Param("principal"), Resource: r.Param("resource"), Name: r.Param("name"),
		Pattern: r.Param("pattern"), Host: r.Param("host")}
	if !u.isNameable() {
		return u, web.Invalid("The URL does not name an entry. Choose one in the list of ACLs.")
	}
	if u.operations, err = u.stored(r.Context(), r.Client); err == nil && len(u.operations) == 0 {
		return u, web.NotFound("These entries no longer exist.")
	}
	return u, explainACLs(r, err)
}

func removeACLsForm(r *web.Request) (web.View, error) {
	u, err := namedRule(r)
	view := web.View{Title: "Remove ACLs of " + u.Principal, Parents: []web.Link{web.ACLs}}
	if len(u.operations) > 1 || r.Method == http.MethodPost {
		view.Body = removeFields(r, u)
	}
	return view, err
}

// planRemoveACLs names every part of the entries in the command. So it removes no others, even if ACLs change meanwhile.
func planRemoveACLs(r *web.Request) (web.Plan, error) {
	u, err := namedRule(r)
	if err != nil {
		return web.Plan{}, err
	}
	check := u.hasStill(u.operations) // an entry that is added meanwhile could allow what the user means to revoke
	if r.Method == http.MethodPost {
		u.operations = chosen(r, u.operations)
	}
	if len(u.operations) == 0 {
		return web.Plan{}, web.Invalid("Choose at least one operation.")
	}
	c := u.command("remove").Flag("permission", word(u.Permission)).Flag("host", u.Host)
	return web.Plan{Preview: removePreview(r, u), Commands: []web.Command{c}, Next: web.ACLs.URL, Check: check,
		Button: "Remove " + web.Count(len(u.operations), "entry", "entries")}, nil
}

func lossTone(u rule, own string) web.Tone {
	if u.concerns(own) && u.locksOut() {
		return web.Bad
	}
	return web.Warning
}
