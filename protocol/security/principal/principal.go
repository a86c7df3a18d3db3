// Package principal identifies the sender of a request, which is usually a user.
package principal

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/extensions"
)

// User is the type of all principals that Kafka's own authentication creates.
const User = "User"

// Principal identifies the sender of a request.
type Principal struct {
	Type, Name         string
	TokenAuthenticated bool // by delegation token (KIP-48)
	Groups             Groups
}

// Anonymous is the principal of all clients on a listener without authentication.
var Anonymous = Principal{Type: User, Name: "ANONYMOUS"}

// String returns the form that ACLs and super.users contain, such as "User:alice".
func (p Principal) String() string { return p.Type + ":" + p.Name }

// MayManageTokens reports whether a client may create, renew, expire and describe delegation tokens.
// The client must have authenticated, but not with a delegation token.
func (p Principal) MayManageTokens() bool {
	return (p.Type != Anonymous.Type || p.Name != Anonymous.Name) && !p.TokenAuthenticated
}

// TokenOwner returns the owner of a new delegation token. This is the user that the request r names.
// If r names no user, the owner is p.
func (p Principal) TokenOwner(r *kmsg.CreateDelegationTokenRequest) Principal {
	if r.OwnerPrincipalName == nil || *r.OwnerPrincipalName == "" || r.OwnerPrincipalType == nil {
		return p
	}
	return Principal{Type: *r.OwnerPrincipalType, Name: *r.OwnerPrincipalName}
}

// Bytes encodes the principal like Kafka's default principal builder, because the
// controller may be Apache Kafka:
//
//	int16  version (0)
//	compact string  type
//	compact string  name
//	bool            token authenticated
//	uvarint         number of tagged fields (0)
//
// A principal with groups has the version extensions.PrincipalWithGroups, followed by the groups as a compact string.
func (p Principal) Bytes() []byte {
	b := make([]byte, 2, 8+len(p.Type)+len(p.Name)+len(p.Groups))
	if p.Groups != "" {
		b = kbin.AppendCompactString(kbin.AppendInt16(b[:0], extensions.PrincipalWithGroups), string(p.Groups))
	}
	b = kbin.AppendCompactString(b, p.Type)
	b = kbin.AppendCompactString(b, p.Name)
	b = kbin.AppendBool(b, p.TokenAuthenticated)
	return kbin.AppendUvarint(b, 0)
}

// Parse decodes a principal that was encoded by Principal.Bytes or by Kafka's default principal
// builder.
func Parse(b []byte) (Principal, error) {
	r := kbin.Reader{Src: b}
	var groups Groups
	if v := r.Int16(); v == extensions.PrincipalWithGroups {
		groups = Groups(r.CompactString())
	} else if v != 0 {
		return Principal{}, fmt.Errorf("principal of version %d", v)
	}
	p := Principal{Type: r.CompactString(), Name: r.CompactString(), TokenAuthenticated: r.Bool(), Groups: groups}
	for tags := r.Uvarint(); tags > 0 && r.Ok(); tags-- { // kmsg.ReadTags would continue after the end of the bytes
		r.Uvarint()
		r.Span(int(r.Uvarint()))
	}
	return p, r.Complete()
}
