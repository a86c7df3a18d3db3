package node

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/broker/api"
	"github.com/gregorbroker/gregor/controller/authz"
	"github.com/gregorbroker/gregor/protocol/conn/usage"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/security/principal"
)

// usage returns what the broker's clients have done. It names only the topics and groups that the asking client may describe.
func (s *services) usage(client *authz.Client, wanted extensions.UsageRequest) []extensions.UsagePeriod {
	periods := s.listeners.server.Usage(wanted)
	if wanted.WithoutNodes {
		for i, p := range periods {
			periods[i].Rows = slices.DeleteFunc(p.Rows, func(row usage.Row) bool { return usage.IsOfNode(row.ClientID) })
		}
	}
	visible := func(kind kmsg.ACLResourceType, name string) string {
		if name == "" || mayDescribe(s.authorizer, client, kind, name) {
			return name
		}
		return usage.Several
	}
	for _, p := range periods {
		for i := range p.Rows {
			row := &p.Rows[i]
			row.Topic, row.Group = visible(kmsg.ACLResourceTypeTopic, row.Topic), visible(kmsg.ACLResourceTypeGroup, row.Group)
			row.Refusal.Topic = visible(kmsg.ACLResourceTypeTopic, row.Refusal.Topic)
			row.Refusal.Group = visible(kmsg.ACLResourceTypeGroup, row.Refusal.Group)
		}
	}
	return periods
}

// ownRows keeps the rows of the client's user. A name with a * at its end may be a sum or a shortened name, and so may
// include other users. Clients without authentication all have one name, so they get only the rows of their address.
func ownRows(client *authz.Client, periods []extensions.UsagePeriod) []extensions.UsagePeriod {
	user, address := client.Principal.Name, client.Host.String()
	isForeign := func(row usage.Row) bool {
		return row.User != user || user == "" || strings.HasSuffix(user, usage.Several) ||
			user == principal.Anonymous.Name && row.Address != address
	}
	for i, p := range periods {
		periods[i].Rows = slices.DeleteFunc(p.Rows, isForeign)
	}
	return periods
}

func mayDescribe(z *api.Authorizer, client *authz.Client, kind kmsg.ACLResourceType, name string) bool {
	return z == nil || z.Rules().Allows(client, kmsg.ACLOperationDescribe, kind, name)
}
