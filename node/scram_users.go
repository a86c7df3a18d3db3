package node

import (
	"bytes"
	"math"
	"strings"
	"sync/atomic"
	"time"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/security/sasl"
)

// scramUsers finds SCRAM users and delegation tokens in the cluster's metadata. It implements
// sasl.ScramUsers.
type scramUsers struct {
	// TokenSecret is delegation.token.secret.key; "" if there are no delegation tokens.
	TokenSecret string
	// Now is the clock of the node, with which the controller sets the expiry of a token.
	Now     func() time.Time
	current atomic.Pointer[image.Image] // nil until the first image
}

// Publish implements image.Publisher.
func (u *scramUsers) Publish(_ *image.Delta, img *image.Image) { u.current.Store(img) }

var scramNumbers = map[string]int8{sasl.ScramSHA256: image.ScramSHA256, sasl.ScramSHA512: image.ScramSHA512}

// User implements sasl.ScramUsers.
func (u *scramUsers) User(mechanism, name string) (sasl.Credential, bool) {
	return userCredential(u.current.Load(), mechanism, name)
}

func userCredential(img *image.Image, mechanism, name string) (sasl.Credential, bool) {
	if img == nil || strings.HasSuffix(name, sasl.SecondPasswordSuffix) {
		return sasl.Credential{}, false
	}
	first, exists := storedCredential(img, mechanism, name)
	second, hasSecond := storedCredential(img, mechanism, name+sasl.SecondPasswordSuffix)
	if exists && hasSecond && bytes.Equal(first.Salt, second.Salt) {
		first.Second = &second
	}
	return first, exists
}

func storedCredential(img *image.Image, mechanism, name string) (sasl.Credential, bool) {
	c := img.Scram.Get(scramNumbers[mechanism], name)
	if c == nil {
		return sasl.Credential{}, false
	}
	return sasl.Credential{Salt: c.Salt, StoredKey: c.StoredKey, ServerKey: c.ServerKey, Iterations: int(c.Iterations)}, true
}

// TokenExpiry implements sasl.ScramUsers.
func (u *scramUsers) TokenExpiry(id string) int64 {
	img := u.current.Load()
	if img == nil {
		return 0
	}
	if t := img.Tokens.Get(id); t != nil {
		return t.ExpiryTime
	}
	return 0
}

// Token implements sasl.ScramUsers. Connections time their sessions with the system clock, so the expiry in the result
// is `now` plus the time that the token has left.
func (u *scramUsers) Token(mechanism, id string, now int64) (sasl.Credential, sasl.Identity, bool) {
	img := u.current.Load()
	if img == nil || u.TokenSecret == "" {
		return sasl.Credential{}, sasl.Identity{}, false
	}
	t := img.Tokens.Get(id)
	nodeNow := u.Now().UnixMilli()
	if t == nil || nodeNow >= t.ExpiryTime {
		return sasl.Credential{}, sasl.Identity{}, false
	}
	c, err := sasl.TokenCredential(mechanism, sasl.TokenHMAC(u.TokenSecret, id))
	return c, sasl.TokenOwner(t.Owner, now+min(t.ExpiryTime-nodeNow, math.MaxInt64-now)), err == nil
}
