package integration

import (
	"encoding/base64"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// A user creates a token. Another program logs in with this token and acts as the user, until the
// token is deleted (KIP-48).
func TestDelegationTokens(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		srv := rig.StartAt(t, node.Place{Format: rig.LoginUsers}, rig.WithLogins(map[string]string{"delegation.token.secret.key": "token-secret", "delegation.token.expiry.time.ms": "600000",
			"delegation.token.max.lifetime.ms": "3000000"}))
		ctx := rig.Context(t)
		as := func(m sasl.Mechanism) *kgo.Client { return rig.Client(t, srv, kgo.SASL(m), kgo.RequestRetries(0)) }
		alice, admin := as(plain.Auth{User: "alice", Pass: "alice-secret"}.AsMechanism()), as(plain.Auth{User: "admin", Pass: "admin-secret"}.AsMechanism())

		create := kmsg.NewPtrCreateDelegationTokenRequest()
		create.MaxLifetimeMillis = -1
		token, err := create.RequestWith(ctx, alice)
		if err != nil || token.ErrorCode != 0 || token.PrincipalName != "alice" || token.ExpiryTimestamp != token.IssueTimestamp+600000 || token.MaxTimestamp != token.IssueTimestamp+3000000 {
			t.Fatalf("%+v, %v", token, err)
		}
		for _, renewers := range [][]string{slices.Repeat([]string{"bob"}, 101), {strings.Repeat("b", 5000)}} {
			many := *create
			for _, name := range renewers {
				many.Renewers = append(many.Renewers, kmsg.CreateDelegationTokenRequestRenewer{PrincipalType: "User", PrincipalName: name})
			}
			if r, err := many.RequestWith(ctx, alice); err != nil || r.ErrorCode != kerr.PolicyViolation.Code {
				t.Errorf("%d renewers: %+v, %v", len(renewers), r, err)
			}
		}
		login := scram.Auth{User: token.TokenID, Pass: base64.StdEncoding.EncodeToString(token.HMAC), IsToken: true}
		with := as(login.AsSha512Mechanism())
		if err := with.Ping(ctx); err != nil {
			t.Fatal(err)
		}
		if again, err := create.RequestWith(ctx, with); err != nil || again.ErrorCode != kerr.DelegationTokenRequestNotAllowed.Code || again.PrincipalName != "alice" {
			t.Errorf("a token creates a token: %+v, %v", again, err)
		}

		describe := kmsg.NewPtrDescribeDelegationTokenRequest()
		if all, err := describe.RequestWith(ctx, alice); err != nil || len(all.TokenDetails) != 1 || all.TokenDetails[0].TokenID != token.TokenID || string(all.TokenDetails[0].HMAC) != string(token.HMAC) {
			t.Errorf("%+v, %v", all, err)
		}
		renew := kmsg.NewPtrRenewDelegationTokenRequest()
		renew.HMAC, renew.RenewTimeMillis = token.HMAC, 300000
		if r, err := renew.RequestWith(ctx, admin); err != nil || r.ErrorCode != kerr.DelegationTokenOwnerMismatch.Code {
			t.Errorf("another user renews it: %+v, %v", r, err)
		}
		if r, err := renew.RequestWith(ctx, alice); err != nil || r.ErrorCode != 0 || r.ExpiryTimestamp < token.IssueTimestamp+300000 || r.ExpiryTimestamp >= token.ExpiryTimestamp {
			t.Errorf("renewed: %+v, %v", r, err)
		}
		expire := kmsg.NewPtrExpireDelegationTokenRequest()
		expire.HMAC, expire.ExpiryPeriodMillis = token.HMAC, -1
		if r, err := expire.RequestWith(ctx, alice); err != nil || r.ErrorCode != 0 {
			t.Errorf("expired: %+v, %v", r, err)
		}
		if err := rig.Ping(t, srv, login.AsSha256Mechanism()); !errors.Is(err, kerr.SaslAuthenticationFailed) {
			t.Errorf("login with a deleted token: %v", err)
		}
		if r, err := renew.RequestWith(ctx, alice); err != nil || r.ErrorCode != kerr.DelegationTokenNotFound.Code {
			t.Errorf("renewed after its end: %+v, %v", r, err)
		}
	})
}

// The controller deletes expired tokens at the configured interval. After this, a token is unknown and
// no longer expired.
func TestExpiredDelegationTokensAreDeleted(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		srv := rig.StartAt(t, node.Place{Format: rig.LoginUsers}, rig.WithLogins(map[string]string{"delegation.token.secret.key": "token-secret", "delegation.token.expiry.check.interval.ms": "100"}))
		ctx := rig.Context(t)
		alice := rig.Client(t, srv, kgo.SASL(plain.Auth{User: "alice", Pass: "alice-secret"}.AsMechanism()), kgo.RequestRetries(0))
		create := kmsg.NewPtrCreateDelegationTokenRequest()
		create.MaxLifetimeMillis = 1
		token, err := create.RequestWith(ctx, alice)
		if err != nil || token.ErrorCode != 0 {
			t.Fatalf("%+v, %v", token, err)
		}
		renew := kmsg.NewPtrRenewDelegationTokenRequest()
		renew.HMAC, renew.RenewTimeMillis = token.HMAC, 1
		err = rig.Poll(ctx, "the deletion of the token", func() (bool, error) {
			r, err := renew.RequestWith(ctx, alice)
			return err == nil && r.ErrorCode == kerr.DelegationTokenNotFound.Code, err
		})
		if err != nil {
			t.Error(err)
		}
	})
}
