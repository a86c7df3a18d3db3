package rest

import (
	"net/http"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/controller/authz"
	"github.com/gregorbroker/gregor/protocol/serde/subjects"
)

const (
	byHandler      = kmsg.ACLOperationUnknown // the handler shows only what the client may describe
	opDescribe     = kmsg.ACLOperationDescribe
	opWrite        = kmsg.ACLOperationWrite
	opDelete       = kmsg.ACLOperationDelete
	opAlterConfigs = kmsg.ACLOperationAlterConfigs
)

// topicOf returns the name whose topic ACLs apply to a subject. No such topic needs to exist.
func topicOf(subject string) string {
	if topic, ok := strings.CutSuffix(subject, "-value"); ok {
		return topic
	}
	return strings.TrimSuffix(subject, "-key")
}

func (c *call) mayRead(subject string) bool {
	return c.rules.Allows(&c.client, opDescribe, kmsg.ACLResourceTypeTopic, topicOf(subject))
}

// followsReference reports whether a request reads a version that a readable schema references, directly or not.
// Nobody can decode records without those versions.
func (c *call) followsReference(r *route) bool {
	if r.method != http.MethodGet || r.path != "subjects/SUBJECT/versions/VERSION" || c.mayRead(c.subject) {
		return false
	}
	number, _ := subjects.ParseVersion(c.path["VERSION"])
	wanted, err := c.state.Version(c.subject, number, subjects.WithDeleted)
	if err != nil || number <= 0 {
		return false
	}
	seen := map[*subjects.Version]bool{}
	for queue := []*subjects.Version{wanted}; len(queue) > 0; queue = queue[1:] {
		for _, by := range c.state.Referrers(queue[0], subjects.WithDeleted) {
			if c.mayRead(by.Subject) {
				return true
			}
			if !seen[by] {
				seen[by], queue = true, append(queue, by)
			}
		}
	}
	return false
}

// require returns an error unless the client may perform an operation on a subject, or on the settings of a context.
func (c *call) require(op kmsg.ACLOperation, scope string) error {
	kind, name := kmsg.ACLResourceTypeTopic, topicOf(scope)
	if _, isSubject := c.path["SUBJECT"]; !isSubject && subjects.IsContext(scope) {
		if op == opDescribe {
			return nil
		}
		kind, name = kmsg.ACLResourceTypeCluster, authz.ClusterName
	}
	allowed, by := c.rules.Decide(&c.client, op, kind, name)
	if allowed {
		if c.rules != nil {
			c.rules.Collect(&c.granted, &c.client, op, kind, name, by)
		}
		return nil
	}
	if c.Auditor != nil {
		c.Auditor.Denied(&c.client, c.request.Method, op, kind, name, by) // without the path, so that the log can count similar entries
	}
	return subjects.Errorf(subjects.Forbidden, "%s lacks the permission %s on the %s %s: add an ACL.", c.client.Principal, op, strings.ToLower(kind.String()), name)
}
