package rest

import (
	"net/http"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/controller/authz"
	"github.com/gregorbroker/gregor/schemas"
	"github.com/gregorbroker/gregor/schemas/subjects"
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

// topicToRead is topicOf for a client that only reads. It may also use its permission on TOPIC for a subject TOPIC-RECORD,
// as TopicRecordNameStrategy names them, unless an entry denies it the subject's own name.
func (c *call) topicToRead(subject string) string {
	own := topicOf(subject)
	// RECORD has no hyphen, so that no subject of the topic orders-eu can pass for one of orders.
	hyphen := strings.LastIndexByte(subject, '-')
	if own != subject || hyphen < 0 {
		return own
	}
	if allowed, by := c.rules.Decide(&c.client, opDescribe, kmsg.ACLResourceTypeTopic, own); allowed || by != nil {
		return own
	}
	// It takes an entry: allow.everyone.if.no.acl.found must not open a subject that has ACLs.
	topic, record := subject[:hyphen], subject[hyphen+1:]
	if allowed, by := c.rules.Decide(&c.client, opDescribe, kmsg.ACLResourceTypeTopic, topic); allowed && by != nil && c.defines(subject, record) {
		return topic
	}
	return own
}

// defines reports whether the newest version of a subject is a record, or has a message, with this full name.
func (c *call) defines(subject, record string) bool {
	newest, err := c.state.Version(subject, subjects.Latest, subjects.WithDeleted)
	if err != nil || record == "" {
		return false
	}
	parsed, err := c.state.Parse(c.parser, subject, &newest.Schema)
	if err != nil {
		if subjects.CodeOf(err) == subjects.TimedOut {
			c.undecided = err
		}
		return false
	}
	if file := parsed.Protobuf(); file != nil {
		return file.HasMessage(record)
	}
	return parsed.RecordName(schemas.Payload{}) == record
}

func (c *call) mayRead(subject string) bool {
	return c.rules.Allows(&c.client, opDescribe, kmsg.ACLResourceTypeTopic, c.topicToRead(subject))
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
	} else if op == opDescribe {
		name = c.topicToRead(scope)
	}
	allowed, by := c.rules.Decide(&c.client, op, kind, name)
	if allowed {
		if c.rules != nil {
			c.rules.Collect(&c.granted, &c.client, op, kind, name, by)
		}
		return nil
	}
	if c.Denied != nil {
		c.Denied(&c.client, "SchemaRegistry "+c.request.Method, op, kind, name)
	}
	if c.Auditor != nil {
		c.Auditor.Denied(&c.client, c.request.Method, op, kind, name, by) // without the path, so that the log can count similar entries
	}
	return subjects.Errorf(subjects.Forbidden, "%s is missing the permission %s on the %s %s: add an ACL.", c.client.Principal, op, strings.ToLower(kind.String()), name)
}
