package image

import (
	"slices"

	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/internal/sortedmap"
)

// Token is a delegation token. It does not contain the password: every node computes the password from
// the token's id and the shared secret key.
type Token struct {
	ID         string
	Owner      string // principals as "User:name"
	Requester  string
	Renewers   []string
	IssueTime  int64 // ms since 1970
	MaxTime    int64
	ExpiryTime int64
}

// MayRenew reports whether a principal ("User:name") is the owner of the token, or may renew it.
func (t *Token) MayRenew(who string) bool { return who == t.Owner || slices.Contains(t.Renewers, who) }

// Tokens holds all delegation tokens. The zero value is empty.
type Tokens struct {
	byID sortedmap.Map[string, *Token]
}

// Get returns a token, or nil.
func (t *Tokens) Get(id string) *Token {
	x, _ := sortedmap.Read(t.byID).Get(id)
	return x
}

// Each calls f for all tokens, sorted by id, until f returns false.
func (t *Tokens) Each(f func(*Token) bool) {
	sortedmap.Read(t.byID).Scan(func(_ string, x *Token) bool { return f(x) })
}

// Len returns the number of tokens.
func (t *Tokens) Len() int { return sortedmap.Read(t.byID).Len() }

func (d *Delta) replayToken(r *records.DelegationTokenRecord) error {
	d.tokens.set(r.TokenID, &Token{
		ID: r.TokenID, Owner: r.Owner, Requester: r.Requester, Renewers: r.Renewers,
		IssueTime: r.IssueTimestamp, MaxTime: r.MaxTimestamp, ExpiryTime: r.ExpirationTimestamp,
	})
	return nil
}

func (d *Delta) removeToken(r *records.RemoveDelegationTokenRecord) error {
	if _, ok := d.tokens.get(r.TokenID); !ok {
		return replayErrorf("removal of an unknown delegation token")
	}
	d.tokens.remove(r.TokenID)
	return nil
}
