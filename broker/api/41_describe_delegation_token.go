package api

import (
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/broker/liveconfig"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/security/sasl"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// DescribeDelegationToken, versions 1 to 3: returns the tokens that the client owns, may renew or may
// describe. The response contains their passwords (HMAC).
//
// v3: the user that requested each token.
func describeDelegationTokenHandler(cluster *Cluster, config *liveconfig.Config, access *Authorizer) Handle {
	return Typed(func(c *conn.Call, r *kmsg.DescribeDelegationTokenRequest) {
		resp := r.ResponseKind().(*kmsg.DescribeDelegationTokenResponse)
		secret := string(config.Now().Secret(prop.DelegationTokenSecretKey))
		switch {
		case !c.Principal().MayManageTokens():
			resp.ErrorCode = kerr.DelegationTokenRequestNotAllowed.Code
		case secret == "":
			resp.ErrorCode = kerr.DelegationTokenAuthDisabled.Code
		default:
			a, who := access.of(c), c.Principal().String()
			cluster.Image().Tokens.Each(func(t *image.Token) bool {
				if requested(t, r.Owners) && (t.Requester == who || t.MayRenew(who) ||
					a.allows(kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeDelegationToken, t.ID) ||
					a.allows(kmsg.ACLOperationDescribeTokens, kmsg.ACLResourceTypeUser, t.Owner)) {
					resp.TokenDetails = append(resp.TokenDetails, tokenDetail(t, secret))
				}
				return true
			})
		}
		c.Reply(resp)
	})
}

// requested reports whether the client asks for the token t. If owners is nil, the client asks for all
// tokens. Otherwise it asks for the tokens that a user in owners has requested or may renew.
func requested(t *image.Token, owners []kmsg.DescribeDelegationTokenRequestOwner) bool {
	return owners == nil || slices.ContainsFunc(owners, func(o kmsg.DescribeDelegationTokenRequestOwner) bool {
		name := o.PrincipalType + ":" + o.PrincipalName
		return t.Requester == name || t.MayRenew(name)
	})
}

func tokenDetail(t *image.Token, secret string) kmsg.DescribeDelegationTokenResponseTokenDetail {
	out := kmsg.NewDescribeDelegationTokenResponseTokenDetail()
	out.PrincipalType, out.PrincipalName, _ = strings.Cut(t.Owner, ":")
	out.TokenRequesterPrincipalType, out.TokenRequesterPrincipalName, _ = strings.Cut(t.Requester, ":")
	out.IssueTimestamp, out.ExpiryTimestamp, out.MaxTimestamp = t.IssueTime, t.ExpiryTime, t.MaxTime
	out.TokenID, out.HMAC = t.ID, sasl.TokenHMAC(secret, t.ID)
	for _, name := range t.Renewers {
		renewer := kmsg.NewDescribeDelegationTokenResponseTokenDetailRenewer()
		renewer.PrincipalType, renewer.PrincipalName, _ = strings.Cut(name, ":")
		out.Renewers = append(out.Renewers, renewer)
	}
	return out
}
