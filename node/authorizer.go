package node

import (
	"strings"
	"sync/atomic"

	"github.com/gregorbroker/gregor/controller/authz"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
)

// authorizer holds the access rules of the latest published image. The broker and the
// controller of a process share it.
type authorizer struct {
	rules       atomic.Pointer[authz.Rules]
	readsGroups bool
}

// newAuthorizer returns nil if no authorizer is configured. config.Load has checked the values.
func newAuthorizer(v *configs.Values) (*authorizer, error) {
	if v.String(prop.AuthorizerClassName) == "" {
		return nil, nil
	}
	props := v.Props()
	rules, err := authz.New(props["super.users"], strings.EqualFold(strings.TrimSpace(props["allow.everyone.if.no.acl.found"]), "true"))
	if err != nil {
		return nil, err
	}
	a := &authorizer{readsGroups: v.String(prop.GregorACLGroupsClaim) != ""}
	a.rules.Store(rules)
	return a, nil
}

// publish applies a new metadata image. It is called before all other publishers. So when a client
// gets the reply to a change of the rules, the new rules already apply.
func (a *authorizer) publish(d *image.Delta, img *image.Image) {
	a.rules.Store(a.rules.Load().Apply(d.ACLs()).WithGroups(a.readsGroups || img.Features.GroupsClaim() != ""))
}
