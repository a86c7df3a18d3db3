package api

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/broker/forward"
	"github.com/gregorbroker/gregor/broker/liveconfig"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/security/principal"
)

// CreateAcls, versions 1 to 3, is forwarded to the controller.
func createACLsHandler(client *forward.Client, config *liveconfig.Config) Handle {
	unchanged := forwarded(client, refusedACLs)
	return Typed(func(c *conn.Call, r *kmsg.CreateACLsRequest) {
		namesGroup := func(a kmsg.CreateACLsRequestCreation) bool { return principal.IsGroup(a.Principal) }
		if config.Static().String(prop.GregorACLGroupsClaim) == "" || !slices.ContainsFunc(r.Creations, namesGroup) {
			unchanged(c)
			return
		}
		from := forward.OriginOf(c)
		go func() { c.Reply(createGroupACLs(client, from, r)) }()
	})
}

// createGroupACLs forwards entries for groups so that only a controller that knows groups accepts them. Another one
// would store them without a check of the nodes.
func createGroupACLs(client *forward.Client, from forward.Origin, r *kmsg.CreateACLsRequest) kmsg.Response {
	from.Principal.Groups = cmp.Or(from.Principal.Groups, principal.NoGroups)
	resp, err := client.ForwardAs(context.Background(), from, r)
	switch {
	case errors.Is(err, forward.ErrIgnoresGroups):
		return refusedACLs(r, kerr.PolicyViolation.Code, new(err.Error()))
	case err != nil:
		return refusedACLs(r, forward.Code(err), nil)
	}
	return resp
}

func refusedACLs(r *kmsg.CreateACLsRequest, code int16, text *string) kmsg.Response {
	resp := r.ResponseKind().(*kmsg.CreateACLsResponse)
	for range r.Creations {
		resp.Results = append(resp.Results, kmsg.CreateACLsResponseResult{ErrorCode: code, ErrorMessage: text})
	}
	return resp
}
