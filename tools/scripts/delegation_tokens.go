package scripts

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

var delegationTokens = Script{name: "kafka-delegation-tokens", summary: "This tool helps to create, renew, expire, or describe delegation tokens.", run: runDelegationTokens, options: append([]option{
	{name: "create", help: "create a token"},
	{name: "renew", help: "extend the life of a token"},
	{name: "expire", help: "shorten the life of a token"},
	{name: "describe", help: "show the tokens that the user may see"},
	{name: "owner-principal", arg: "type:name", repeated: true, help: "the owner of the new token, or of the tokens to show"},
	{name: "renewer-principal", arg: "type:name", repeated: true, help: "who else may renew the new token"},
	{name: "max-life-time-period", arg: "ms", number: true, help: "the longest life of the new token; -1 for delegation.token.max.lifetime.ms"},
	{name: "renew-time-period", arg: "ms", number: true, help: "the time until the token expires; -1 for delegation.token.expiry.time.ms"},
	{name: "expiry-time-period", arg: "ms", number: true, help: "the time until the token expires; -1 for now"},
	{name: "hmac", arg: "base64", help: "the HMAC of the token"},
}, connection...)}

// tokenActions has the actions with the options that they need and the options that they exclude.
var tokenActions = map[string]struct {
	do              func(context.Context, *call, *kgo.Client) error
	needs, excludes []string
}{
	"create":   {createToken, []string{"max-life-time-period"}, []string{"hmac", "renew-time-period", "expiry-time-period"}},
	"renew":    {renewToken, []string{"hmac", "renew-time-period"}, []string{"renewer-principal", "max-life-time-period", "expiry-time-period", "owner-principal"}},
	"expire":   {expireToken, []string{"hmac", "expiry-time-period"}, []string{"max-life-time-period", "renew-time-period", "owner-principal"}},
	"describe": {describeTokens, nil, []string{"renew-time-period", "max-life-time-period", "hmac", "expiry-time-period"}},
}

func runDelegationTokens(ctx context.Context, c *call) error {
	name := c.only("create", "renew", "expire", "describe")
	if name == "" {
		return usage("Command must include exactly one action: --create, --renew, --expire or --describe")
	}
	action := tokenActions[name]
	if err := cmp.Or(c.require("bootstrap-server", "command-config"), c.require(action.needs...), c.exclude(name, action.excludes...)); err != nil {
		return err
	}
	cl, err := c.open()
	if err != nil {
		return err
	}
	defer cl.Close()
	if err := action.do(ctx, c, cl); err != nil {
		return errors.New(exception(err, ""))
	}
	return nil
}

func (c *call) principals(option string) (out []kadm.Principal, _ error) {
	for _, text := range c.values[option] {
		kind, name, ok := strings.Cut(strings.TrimSpace(text), ":")
		if !ok {
			return nil, fmt.Errorf("expected a string in format principalType:principalName but got %s", text)
		}
		out = append(out, kadm.Principal{Type: kind, Name: name})
	}
	return out, nil
}

func principalText(p kadm.Principal) string { return p.Type + ":" + p.Name }

func principalList(list []kadm.Principal) string {
	var out []string
	for _, p := range list {
		out = append(out, principalText(p))
	}
	return "[" + strings.Join(out, ", ") + "]"
}

// tokenTime returns a time as the script prints it, in the local time zone.
func tokenTime(t time.Time) string { return t.Local().Format("2006-01-02T15:04") }

func printTokens(c *call, tokens ...kadm.DelegationToken) {
	const row = "\n%-15s %-30s %-15s %-15s %-25s %-15s %-15s %-15s\n"
	c.printf(row, "TOKENID", "HMAC", "OWNER", "REQUESTER", "RENEWERS", "ISSUEDATE", "EXPIRYDATE", "MAXDATE")
	for i := range tokens {
		t := &tokens[i]
		c.printf(row, t.TokenID, base64.StdEncoding.EncodeToString(t.HMAC), principalText(t.Owner), principalText(t.TokenRequesterPrincipal), principalList(t.Renewers),
			tokenTime(t.IssueTimestamp), tokenTime(t.ExpiryTimestamp), tokenTime(t.MaxTimestamp))
	}
}

// The requests are sent without kadm, which changes periods and adds the owner to the renewers.

func createToken(ctx context.Context, c *call, cl *kgo.Client) error {
	renewers, badRenewer := c.principals("renewer-principal")
	owners, badOwner := c.principals("owner-principal")
	if err := cmp.Or(badRenewer, badOwner); err != nil {
		return err
	}
	req := kmsg.NewPtrCreateDelegationTokenRequest()
	req.MaxLifetimeMillis = c.number("max-life-time-period", -1)
	for _, p := range renewers {
		req.Renewers = append(req.Renewers, kmsg.CreateDelegationTokenRequestRenewer{PrincipalType: p.Type, PrincipalName: p.Name})
	}
	if len(owners) > 0 {
		req.OwnerPrincipalType, req.OwnerPrincipalName = &owners[0].Type, &owners[0].Name
	}
	c.printf("Calling create token operation with renewers :%s , max-life-time-period :%d\n", principalList(renewers), req.MaxLifetimeMillis)
	r, err := req.RequestWith(ctx, cl)
	if err == nil {
		err = kerr.ErrorForCode(r.ErrorCode)
	}
	if err != nil {
		return err
	}
	c.printf("Created delegation token with tokenId : %s\n", r.TokenID)
	printTokens(c, kadm.DelegationToken{TokenID: r.TokenID, HMAC: r.HMAC, Renewers: renewers, Owner: kadm.Principal{Type: r.PrincipalType, Name: r.PrincipalName},
		TokenRequesterPrincipal: kadm.Principal{Type: r.TokenRequesterPrincipalType, Name: r.TokenRequesterPrincipalName},
		IssueTimestamp:          time.UnixMilli(r.IssueTimestamp), ExpiryTimestamp: time.UnixMilli(r.ExpiryTimestamp), MaxTimestamp: time.UnixMilli(r.MaxTimestamp)})
	return nil
}

func renewToken(ctx context.Context, c *call, cl *kgo.Client) error {
	return changeExpiry(c, "renew", c.number("renew-time-period", -1), func(hmac []byte, periodMs int64) (int64, error) {
		r, err := (&kmsg.RenewDelegationTokenRequest{HMAC: hmac, RenewTimeMillis: periodMs}).RequestWith(ctx, cl)
		if err != nil {
			return 0, err
		}
		return r.ExpiryTimestamp, kerr.ErrorForCode(r.ErrorCode)
	})
}

func expireToken(ctx context.Context, c *call, cl *kgo.Client) error {
	return changeExpiry(c, "expire", c.number("expiry-time-period", -1), func(hmac []byte, periodMs int64) (int64, error) {
		r, err := (&kmsg.ExpireDelegationTokenRequest{HMAC: hmac, ExpiryPeriodMillis: periodMs}).RequestWith(ctx, cl)
		if err != nil {
			return 0, err
		}
		return r.ExpiryTimestamp, kerr.ErrorForCode(r.ErrorCode)
	})
}

func changeExpiry(c *call, verb string, periodMs int64, send func(hmac []byte, periodMs int64) (expiryMs int64, _ error)) error {
	c.printf("Calling %s token operation with hmac :%s , %[1]s-time-period :%[3]d\n", verb, c.value("hmac"), periodMs)
	hmac, err := base64.RawStdEncoding.DecodeString(strings.TrimRight(c.value("hmac"), "="))
	if err != nil {
		return fmt.Errorf("--hmac: %w", err)
	}
	expiry, err := send(hmac, periodMs)
	if err == nil {
		c.printf("Completed %s operation. New expiry date : %s", verb, tokenTime(time.UnixMilli(expiry)))
	}
	return err
}

func describeTokens(ctx context.Context, c *call, cl *kgo.Client) error {
	owners, err := c.principals("owner-principal")
	if err != nil {
		return err
	}
	req := kmsg.NewPtrDescribeDelegationTokenRequest()
	for _, p := range owners {
		req.Owners = append(req.Owners, kmsg.DescribeDelegationTokenRequestOwner{PrincipalType: p.Type, PrincipalName: p.Name})
	}
	if len(owners) == 0 {
		c.printf("Calling describe token operation for current user.\n")
	} else {
		c.printf("Calling describe token operation for owners: %s\n", principalList(owners))
	}
	r, err := req.RequestWith(ctx, cl)
	if err == nil {
		err = kerr.ErrorForCode(r.ErrorCode)
	}
	if err != nil {
		return err
	}
	var tokens []kadm.DelegationToken
	for i := range r.TokenDetails {
		d := &r.TokenDetails[i]
		t := kadm.DelegationToken{TokenID: d.TokenID, HMAC: d.HMAC, Owner: kadm.Principal{Type: d.PrincipalType, Name: d.PrincipalName},
			TokenRequesterPrincipal: kadm.Principal{Type: d.TokenRequesterPrincipalType, Name: d.TokenRequesterPrincipalName},
			IssueTimestamp:          time.UnixMilli(d.IssueTimestamp), ExpiryTimestamp: time.UnixMilli(d.ExpiryTimestamp), MaxTimestamp: time.UnixMilli(d.MaxTimestamp)}
		for _, p := range d.Renewers {
			t.Renewers = append(t.Renewers, kadm.Principal{Type: p.PrincipalType, Name: p.PrincipalName})
		}
		tokens = append(tokens, t)
	}
	c.printf("Total number of tokens : %d", len(tokens))
	printTokens(c, tokens...)
	return nil
}
