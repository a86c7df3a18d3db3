package decide

import (
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/security/principal"
	"github.com/gregorbroker/gregor/protocol/security/sasl"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Limits for delegation tokens. Any client may create tokens for itself, and each node has all tokens in memory.
// Kafka has no limits.
const (
	maxRenewers          = 100
	maxRenewersSize      = 4096 // of their principals together, in bytes
	maxTokensOfRequester = 10_000
)

// CreateDelegationToken returns the function that decides on a new token (KIP-48). The argument is the
// client that requests the token. The caller has checked that this client may act for the token's
// owner.
func CreateDelegationToken(who principal.Principal) func(*Env, *kmsg.CreateDelegationTokenRequest) (Decision, error) {
	return func(e *Env, req *kmsg.CreateDelegationTokenRequest) (Decision, error) {
		resp := req.ResponseKind().(*kmsg.CreateDelegationTokenResponse)
		d, owner := Decision{Atomic: true, Reply: resp}, who.TokenOwner(req)
		resp.PrincipalType, resp.PrincipalName = owner.Type, owner.Name
		resp.TokenRequesterPrincipalType, resp.TokenRequesterPrincipalName = who.Type, who.Name
		t := records.DelegationTokenRecord{Owner: owner.String(), Requester: who.String(), IssueTimestamp: e.Wall}
		size := 0
		for _, r := range req.Renewers {
			if r.PrincipalType != principal.User {
				resp.ErrorCode = kerr.InvalidPrincipalType.Code
			}
			t.Renewers = append(t.Renewers, r.PrincipalType+":"+r.PrincipalName)
			size += len(r.PrincipalType) + 1 + len(r.PrincipalName)
		}
		switch {
		case !e.hasTokens():
			resp.ErrorCode = kerr.DelegationTokenAuthDisabled.Code
		case !e.mv().SupportsTokens():
			resp.ErrorCode = kerr.UnsupportedVersion.Code
		case resp.ErrorCode == 0 && (len(t.Renewers) > maxRenewers || size > maxRenewersSize || e.tokenIndex().byRequester[t.Requester] >= maxTokensOfRequester):
			resp.ErrorCode = kerr.PolicyViolation.Code
		}
		if resp.ErrorCode != 0 {
			return d, nil
		}
		t.TokenID = e.newID().String()
		t.MaxTimestamp = e.Wall + limitedBy(e.Config.Long(prop.DelegationTokenMaxLifetimeMs), req.MaxLifetimeMillis)
		t.ExpirationTimestamp = min(t.MaxTimestamp, e.Wall+e.Config.Long(prop.DelegationTokenExpiryTimeMs))
		resp.IssueTimestamp, resp.ExpiryTimestamp, resp.MaxTimestamp = t.IssueTimestamp, t.ExpirationTimestamp, t.MaxTimestamp
		resp.TokenID, resp.HMAC = t.TokenID, sasl.TokenHMAC(e.tokenSecret(), t.TokenID)
		d.add(&t, 0)
		return d, nil
	}
}

// RenewDelegationToken returns the function that decides on the renewal of a token. The argument is
// the client that requests the renewal.
func RenewDelegationToken(who principal.Principal) func(*Env, *kmsg.RenewDelegationTokenRequest) (Decision, error) {
	return func(e *Env, req *kmsg.RenewDelegationTokenRequest) (Decision, error) {
		resp := req.ResponseKind().(*kmsg.RenewDelegationTokenResponse)
		d := Decision{Atomic: true, Reply: resp}
		t, err := e.tokenOf(req.HMAC, who)
		if err != nil {
			resp.ErrorCode = err.Code
			return d, nil
		}
		resp.ExpiryTimestamp = e.expireAt(&d, t, limitedBy(e.Config.Long(prop.DelegationTokenExpiryTimeMs), req.RenewTimeMillis))
		return d, nil
	}
}

// ExpireDelegationToken returns the function that changes the time at which a token expires. The
// argument is the client that requests the change. If the request has a negative period, the token is
// deleted.
func ExpireDelegationToken(who principal.Principal) func(*Env, *kmsg.ExpireDelegationTokenRequest) (Decision, error) {
	return func(e *Env, req *kmsg.ExpireDelegationTokenRequest) (Decision, error) {
		resp := req.ResponseKind().(*kmsg.ExpireDelegationTokenResponse)
		d := Decision{Atomic: true, Reply: resp}
		t, err := e.tokenOf(req.HMAC, who)
		switch {
		case !e.hasTokens():
			resp.ErrorCode = kerr.DelegationTokenAuthDisabled.Code
		case err != nil:
			resp.ErrorCode = err.Code
		case req.ExpiryPeriodMillis < 0:
			resp.ExpiryTimestamp = req.ExpiryPeriodMillis
			d.add(&records.RemoveDelegationTokenRecord{TokenID: t.ID}, 0)
		default:
			resp.ExpiryTimestamp = e.expireAt(&d, t, min(req.ExpiryPeriodMillis, t.MaxTime-e.Wall))
		}
		return d, nil
	}
}

// RemoveExpiredTokens deletes the tokens that have expired. If there are too many for one decision, it
// deletes only some of them, and the second result is true.
func RemoveExpiredTokens(e *Env) (d Decision, more bool) {
	e.Image.Tokens.Each(func(t *image.Token) bool {
		if t.ExpiryTime < e.Wall-e.WallUncertainty {
			more = len(d.Records) == MaxRecords
			if !more {
				d.add(&records.RemoveDelegationTokenRecord{TokenID: t.ID}, 0)
			}
		}
		return !more
	})
	return d, more
}

// removeTokensOf returns the records that delete the tokens of the owners.
func (e *Env) removeTokensOf(owners map[string]bool) []records.Versioned {
	if len(owners) == 0 {
		return nil
	}
	var d Decision
	e.Image.Tokens.Each(func(t *image.Token) bool {
		if owners[t.Owner] {
			d.add(&records.RemoveDelegationTokenRecord{TokenID: t.ID}, 0)
		}
		return true
	})
	return d.Records
}

func (e *Env) tokenSecret() string { return string(e.Config.Secret(prop.DelegationTokenSecretKey)) }

func (e *Env) hasTokens() bool { return e.Config.IsSet(prop.DelegationTokenSecretKey) }

// limitedBy returns the requested period, but at most the limit. If the requested period is 0 or less,
// it returns the limit.
func limitedBy(limit, requested int64) int64 {
	if requested <= 0 {
		return limit
	}
	return min(limit, requested)
}

// tokenOf finds a token by its HMAC. It returns an error if the client may not renew the token.
func (e *Env) tokenOf(mac []byte, who principal.Principal) (*image.Token, *kerr.Error) {
	found := e.Image.Tokens.Get(e.tokenIndex().idOf[string(mac)])
	switch {
	case found == nil:
		return nil, kerr.DelegationTokenNotFound
	case found.ExpiryTime < e.Wall:
		return nil, kerr.DelegationTokenExpired
	case !found.MayRenew(who.String()):
		return nil, kerr.DelegationTokenOwnerMismatch
	}
	return found, nil
}

// expireAt sets the time at which a token expires, and returns this time. The token expires after the
// given period (ms), but at the latest at the end of its maximum lifetime.
func (e *Env) expireAt(d *Decision, t *image.Token, period int64) int64 {
	at := min(t.MaxTime, e.Wall+period)
	d.add(&records.DelegationTokenRecord{Owner: t.Owner, Requester: t.Requester, Renewers: t.Renewers,
		IssueTimestamp: t.IssueTime, MaxTimestamp: t.MaxTime, ExpirationTimestamp: at, TokenID: t.ID}, 0)
	return at
}
