package access

import (
	"cmp"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/protocol/conn/usage"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/quota"
	"github.com/gregorbroker/gregor/tools/admin/top"
	"github.com/gregorbroker/gregor/tools/console/web"
)

// clientTabs are the pages of gregor top.
var clientTabs = []struct {
	web.Link
	by []string
}{
	{web.Link{Text: "By client id", URL: web.Clients.URL}, []string{top.User, top.ClientID}},
	{web.Link{Text: "By user", URL: "/clients/users"}, []string{top.User}},
	{web.Link{Text: "By address", URL: "/clients/addresses"}, []string{top.Address}},
	{web.Link{Text: "By topic", URL: "/clients/topics"}, []string{top.Topic, top.User, top.ClientID}},
}

var dimensionTitles = map[string]string{top.User: "User", top.ClientID: "Client id", top.Address: "Address", top.Topic: "Topic"}

func clientLinks() (links []web.Link) {
	for _, tab := range clientTabs {
		links = append(links, tab.Link)
	}
	return links
}

func listClients(r *web.Request, q top.Query) (web.View, error) {
	all, isOwn, err := top.ReadVisible(r.Context(), r.Client, q)
	if err != nil && !admin.IsPartial(err) {
		return web.View{}, web.Explained(r, "top", err)
	}
	orders := web.Orders[top.Row]{}
	for _, c := range q.Columns() {
		orders[c.Name] = func(a, b top.Row) int { return cmp.Compare(c.Value(a), c.Value(b)) }
	}
	rows, paging := web.List(r, all, func(row top.Row) string {
		return strings.Join(append([]string{row.User, row.ClientID, row.Address, row.Topic}, row.Software...), " ")
	}, orders)
	view := web.View{Title: web.Clients.Text, Body: clientsPage(r, q, rows, paging, isOwn, err)}
	if r.URL.Path != web.Clients.URL {
		view.Title, view.Parents = "Clients by "+q.By[0], []web.Link{web.Clients}
	}
	return view, nil
}

// quotaURL returns the form for the quotas of a row, or "" if no quota can name exactly its clients.
func quotaURL(q top.Query, row top.Row) string {
	e := quota.Entity{}
	for dimension, kind := range map[string]string{top.User: "user", top.ClientID: "client-id", top.Address: "ip"} {
		if name := row.Name(dimension); usage.IsExact(name) {
			e[kind] = &name
		} else if slices.Contains(q.By, dimension) {
			return ""
		}
	}
	return entityURL("/quotas/edit", e)
}
