package api

import (
	"net"
	"slices"
	"sync/atomic"

	"github.com/gregorbroker/gregor/controller/authz"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/frame"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Authorizer decides what clients may do. It is nil if no authorizer is configured.
type Authorizer struct {
	// Rules returns the current access rules.
	Rules func() *authz.Rules
	// Auditor records refused operations; it may be nil.
	Auditor Auditor
	// Allowed and Denied are the numbers of decisions since the start.
	Allowed, Denied atomic.Int64
}

// Auditor records that a client was refused. The last argument is the ACL entry that denies the
// operation, nil if no entry denies it.
type Auditor interface {
	Denied(c *authz.Client, h *frame.Header, op kmsg.ACLOperation, t kmsg.ACLResourceType, name string, by *image.ACL)
}

// RequestAuditor records an administrative request before it is executed. If it returns an error, the
// request must not be executed. The list `granted` has the operations that the request needs.
type RequestAuditor interface {
	// The parameter `old` has the values that the request changes. It is nil if the broker does not know them.
	Request(c *authz.Client, h *frame.Header, old any, req kmsg.Request, granted []authz.Grant) error
	// Failed is called if a request fails after it was recorded with the method Request.
	Failed(c *authz.Client, h *frame.Header, err error)
}

// access decides what the client of one request may do. The zero value allows everything.
type access struct {
	rules   *authz.Rules
	client  authz.Client
	call    *conn.Call
	auditor Auditor
	isNamed bool        // the usage and the log of the client get the denied names
	counts  *Authorizer // counts the decisions; nil = they are not counted
	// granted gets the operations that the client may perform. It is nil unless the audit log needs them.
	granted *[]authz.Grant
}

// of() returns the permissions of the client that has sent the request c.
func (z *Authorizer) of(c *conn.Call) access {
	if z == nil {
		return access{}
	}
	if c.Conn == nil { // the client is unknown, and empty rules allow nothing
		return access{rules: &authz.Rules{}}
	}
	if c.Conn.IsTrusted() {
		return access{}
	}
	return access{rules: z.Rules(), client: ClientOf(c), call: c, auditor: z.Auditor, counts: z, isNamed: true}
}

// isOutdated reports whether the rules have changed since a request that has waited got its permissions.
func (z *Authorizer) isOutdated(a *access) bool { return a.call != nil && a.rules != z.Rules() }

// describes returns a function that reports whether the client of a request may describe a topic. The
// function may be used after the request, and applies the rules of the time when it is called. The result is
// nil if the client may describe all topics.
func (z *Authorizer) describes(c *conn.Call) func(topic string) bool {
	if z == nil {
		return nil
	}
	client := ClientOf(c)
	if z.Rules().IsSuperUser(&client) {
		return nil
	}
	return func(topic string) bool {
		return z.Rules().Allows(&client, opDescribe, kmsg.ACLResourceTypeTopic, topic)
	}
}

// Count counts one decision.
func (z *Authorizer) Count(allowed bool) {
	if allowed {
		z.Allowed.Add(1)
	} else {
		z.Denied.Add(1)
	}
}

// ClientOf returns the principal and address of the client that has sent a request.
func ClientOf(c *conn.Call) authz.Client {
	client := authz.Client{Principal: c.Principal()}
	if tcp, ok := c.Conn.RemoteAddr().(*net.TCPAddr); ok {
		client.Host = tcp.AddrPort().Addr().Unmap()
	}
	return client
}

// isSuperUser reports whether the client is a super user, who needs no permissions.
func (a *access) isSuperUser() bool { return a.rules.IsSuperUser(&a.client) }

func (a *access) allows(op kmsg.ACLOperation, t kmsg.ACLResourceType, name string) bool {
	allowed, by := a.rules.Decide(&a.client, op, t, name)
	if a.counts != nil {
		a.counts.Count(allowed)
	}
	if allowed && a.granted != nil {
		a.rules.Collect(a.granted, &a.client, op, t, name, by)
	}
	if !allowed && a.auditor != nil {
		a.auditor.Denied(&a.client, &a.call.Header, op, t, name, by)
	}
	if !allowed && a.isNamed {
		a.call.NameObject(deniedBy(t).Code, conn.DeniedObject(op, t, name))
		switch t {
		case kmsg.ACLResourceTypeTopic:
			a.call.Conn.Usage.NameRefusal(deniedBy(t).Code, name, "")
		case kmsg.ACLResourceTypeGroup:
			a.call.Conn.Usage.NameRefusal(deniedBy(t).Code, "", name)
		}
	}
	return allowed
}

// quiet returns a copy of the access without an auditor. It is used if the request continues after a
// failed check, so that the failure is not recorded in the audit log.
func (a access) quiet() *access {
	a.auditor = nil
	a.isNamed = false
	return &a
}

// sees reports whether the client may describe a resource. It filters what the client has not named, so a negative
// result is no denial, and is neither recorded nor counted.
func (a *access) sees(t kmsg.ACLResourceType, name string) bool {
	return a.rules.Allows(&a.client, opDescribe, t, name)
}

func (a *access) topic(op kmsg.ACLOperation, name string) bool {
	return a.allows(op, kmsg.ACLResourceTypeTopic, name)
}

func (a *access) describesAll(topics []string) bool {
	return !slices.ContainsFunc(topics, func(topic string) bool { return !a.topic(opDescribe, topic) })
}

func (a *access) group(op kmsg.ACLOperation, name string) bool {
	return a.allows(op, kmsg.ACLResourceTypeGroup, name)
}

func (a *access) transaction(op kmsg.ACLOperation, id string) bool {
	return a.allows(op, kmsg.ACLResourceTypeTransactionalId, id)
}

func (a *access) cluster(op kmsg.ACLOperation) bool {
	return a.allows(op, kmsg.ACLResourceTypeCluster, authz.ClusterName)
}

// operations returns the authorized operations on a resource.
func (a *access) operations(t kmsg.ACLResourceType, name string) int32 {
	return a.rules.Operations(&a.client, t, name)
}

// clusterOperations returns the authorized operations on the cluster. It returns 0 if the client does
// not have DESCRIBE on the cluster.
func (a *access) clusterOperations() int32 {
	if !a.quiet().cluster(opDescribe) {
		return 0
	}
	return a.operations(kmsg.ACLResourceTypeCluster, authz.ClusterName)
}

// removeDenied removes from the list the elements that the client may not access. It returns the removed
// elements.
func removeDenied[T any](list *[]T, allowed func(*T) bool) (denied []T) {
	*list = slices.DeleteFunc(*list, func(x T) bool {
		if allowed(&x) {
			return false
		}
		denied = append(denied, x)
		return true
	})
	return denied
}

// topicName returns the name of a topic that a request identifies by name or by id. It is empty for an
// unknown id.
func topicName(img *image.Image, name string, id [16]byte) string {
	if name != "" || id == [16]byte{} {
		return name
	}
	if t := img.Topics.ByID(ids.TopicID(id)); t != nil {
		return t.Name
	}
	return ""
}

// deniedBy returns the error for a client that lacks a permission on a resource of type t.
func deniedBy(t kmsg.ACLResourceType) *kerr.Error {
	switch t {
	case kmsg.ACLResourceTypeTopic:
		return kerr.TopicAuthorizationFailed
	case kmsg.ACLResourceTypeGroup:
		return kerr.GroupAuthorizationFailed
	case kmsg.ACLResourceTypeTransactionalId:
		return kerr.TransactionalIDAuthorizationFailed
	}
	return kerr.ClusterAuthorizationFailed
}
