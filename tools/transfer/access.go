package transfer

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/security/principal"
	"github.com/gregorbroker/gregor/tools/admin/acl"
	"github.com/gregorbroker/gregor/tools/human"
)

// AccessOptions are the choices of CopyAccess.
type AccessOptions struct {
	Execute bool
	// History stores what mirrors have created in the destination (ownership.go). Source is the source's cluster id.
	History *AccessHistory
	Source  string
	// Copies are the destination's closed topics of this source, sorted.
	Copies []string
	// SourceIsLost means that the source may have lost its users and ACLs, instead of revoking them. Nothing is then removed.
	SourceIsLost bool
	// Remove also takes from the destination what no mirror has created, unless its nodes or super users may need it.
	Remove bool
	// HasTopic chooses the topics whose ACLs are copied; nil means all.
	HasTopic func(name string) bool
	// Login is the name with which the destination's client logs in, if that is known. Its rights are never reduced.
	Login string
	// ClientID is that of the destination's client. Its quotas belong to one cluster, and no copied quota may slow it down.
	ClientID string
	// Moved describes what the destination already serves. It must be empty if Remove is set.
	Moved Moved
}

// accessCopy is the state of one call of CopyAccess.
type accessCopy struct {
	AccessOptions
	source, destination *kgo.Client
	owned               ownership

	wanted     []acl.Binding // of the source
	unreadACLs error
	// hasMoved has an entry for each principal with a right on topics. It is true if one of these topics has moved.
	hasMoved map[string]bool

	present       []acl.Binding // of the destination
	hasAuthorizer bool          // the destination
	// vital has the principals that the copy itself or the destination's brokers may be.
	vital map[string]bool
	// areVitalSuper is set if no ACL gives them the rights that they have. No DENY then applies to them.
	areVitalSuper bool
	// deleted has the principals of the users that the source has deleted, and that the destination keeps for its moved topics.
	deleted map[string]bool

	changes, toDo []string
}

// CopyAccess gives the destination the users, quotas and ACLs of the source. It returns a line for each change that it has
// made, or would make without Execute, and a sentence for everything that is left to the operator. After an error in one
// part it goes on with the others. If nothing differs, it sends about ten requests and changes nothing.
func CopyAccess(ctx context.Context, source, destination *kgo.Client, o AccessOptions) (changes, toDo []string, err error) {
	c := &accessCopy{AccessOptions: o, source: source, destination: destination, deleted: map[string]bool{}}
	c.owned = ownership{o.History, o.Source}
	c.present, err = ACLs(ctx, destination)
	c.hasAuthorizer = err == nil
	if err != nil && !errors.Is(err, kerr.SecurityDisabled) {
		return nil, nil, fmt.Errorf("the destination's ACLs: %w", err)
	}
	c.wanted, c.unreadACLs = ACLs(ctx, source)
	c.hasMoved = o.Moved.principals(slices.Concat(c.wanted, c.present))
	c.vital = VitalPrincipals(c.present)
	c.areVitalSuper = len(c.vital) == 0
	if o.Login != "" {
		c.vital[principal.User+":"+o.Login] = true
	}
	unreadHistory := o.History.load(ctx)
	if v := vendorOf(ctx, source); v != nil {
		c.leave("The %s cannot be read. Create users and ACLs for the clients that depend on them.", v.rights)
	}
	err = errors.Join(unreadHistory, c.copyUsers(ctx), c.copyQuotas(ctx), c.copyACLs(ctx)) // the last two may limit this client
	if o.Execute {
		err = errors.Join(err, o.History.Save(ctx))
	}
	return c.changes, c.toDo, err
}

// storeOwnership must succeed before the passwords or entries of these facts are created. Otherwise no later mirror
// could revoke them.
func (c *accessCopy) storeOwnership(ctx context.Context, facts []fact) error {
	if !c.Execute {
		return nil
	}
	return c.History.store(ctx, facts)
}

func (c *accessCopy) changed(format string, args ...any) {
	c.changes = append(c.changes, human.Text(fmt.Sprintf(format, args...)))
}

func (c *accessCopy) leave(format string, args ...any) {
	c.toDo = append(c.toDo, human.Text(fmt.Sprintf(format, args...)))
}

// unread handles the error of a request for the source's users, quotas or ACLs. The destination then keeps its own.
func (c *accessCopy) unread(what, right string, err error) error {
	switch {
	case errors.Is(err, ErrUnavailable):
		c.leave("The source does not show its %s. If it has any, create them in the destination.", what)
	case errors.Is(err, kerr.ClusterAuthorizationFailed):
		c.leave("The source's %s cannot be read. Allow %s on its cluster, or create them in the destination.", what, right)
	default:
		return fmt.Errorf("the source's %s: %w", what, err)
	}
	return nil
}
