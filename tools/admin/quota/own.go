package quota

import (
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/conn/usage"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/top"
)

// DescribeVisible is like Describe. A user without DESCRIBE_CONFIGS on the cluster gets the quotas that apply to it
// instead, unless e names somebody else; isOwn is then true. These include defaults, and the quotas of the client id in
// e and of those that the user has lately used.
func DescribeVisible(ctx context.Context, cl *kgo.Client, e Entity) (list []Quota, isOwn bool, _ error) {
	access, err := admin.OwnAccess(ctx, cl, extensions.AccessRequest{})
	if err != nil {
		return nil, false, err
	}
	if !admin.LacksOnCluster(access, kmsg.ACLOperationDescribeConfigs) || !e.isOf(access.User) {
		list, err = Describe(ctx, cl, e, false)
		return list, false, err
	}
	clientIDs, unknownIDs := ownClientIDs(ctx, cl)
	if id := e["client-id"]; id != nil {
		clientIDs = append([]string{*id}, clientIDs...)
	}
	if len(clientIDs) > extensions.MaxOwnClientIDs {
		unknownIDs = errors.Join(unknownIDs, errors.New("the user has too many client ids to check all; name one with --client-id"))
	}
	quotas, isKnown, err := extensions.GetOwnQuotas.Send(ctx, cl.Broker(int(access.Broker)).Request, clientIDs)
	if err != nil {
		return nil, true, err
	}
	if !isKnown { // the broker was replaced
		return nil, true, kerr.ClusterAuthorizationFailed
	}
	for _, q := range quotas {
		if id := q.Entity["client-id"]; id == nil || e["client-id"] == nil || *id == *e["client-id"] {
			list = append(list, Quota{q.Entity, q.Key, q.Value})
		}
	}
	slices.SortFunc(list, compareQuotas)
	return list, true, unknownIDs
}

// isOf reports whether the entity names nothing but the user and a client id.
func (e Entity) isOf(user string) bool {
	for kind, name := range e {
		if name == nil || kind == "ip" || kind == "user" && *name != user {
			return false
		}
	}
	return true
}

// ownClientIDs returns the client ids that the user has used in the last seconds.
func ownClientIDs(ctx context.Context, cl *kgo.Client) (clientIDs []string, _ error) {
	rows, err := top.ReadOwn(ctx, cl, top.Query{By: []string{top.ClientID}})
	for _, row := range rows {
		if usage.IsExact(row.ClientID) {
			clientIDs = append(clientIDs, row.ClientID)
		}
	}
	if err != nil {
		err = errors.Join(errors.New("quotas of the user's client ids may be missing"), err)
	}
	return clientIDs, err
}
