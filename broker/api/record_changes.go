package api

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/controller/authz"
	"github.com/gregorbroker/gregor/protocol/apikey"
	"github.com/gregorbroker/gregor/protocol/conn"
)

// changedHere are the administrative requests that a broker executes itself. The controller adds all
// other administrative requests to the audit log.
var changedHere = map[apikey.Key]bool{apikey.DeleteRecords: true, apikey.AlterReplicaLogDirs: true, apikey.DeleteGroups: true, apikey.OffsetDelete: true,
	apikey.AlterShareGroupOffsets: true, apikey.DeleteShareGroupOffsets: true}

// handleChange checks a request and adds it to the audit log before its handler runs. If it cannot be
// added, and the configuration requires an audit log, the request is refused. If the handler's response has
// errors, they are added to the audit log too.
func (s *Server) handleChange(c *conn.Call) {
	var granted []authz.Grant
	if s.authorizer != nil && !s.authorize(c, &granted) {
		return
	}
	req, err := c.Request()
	if err != nil {
		c.Close(err)
		return
	}
	recorded := true
	if commit, ok := req.(*kmsg.OffsetCommitRequest); ok {
		recorded, err = s.recordCommit(c, commit, granted)
	} else {
		err = s.recordRequest(c, s.oldValues(c, req), req, granted)
	}
	if err != nil {
		c.Reply(refused(req, kerr.PolicyViolation))
		return
	}
	if recorded {
		s.recordErrors(c)
	}
	s.handles[c.Header.Key](c)
}

// recordCall adds one of gregor's own calls to the audit log. If it returns false, the call must be refused.
func (s *Server) recordCall(c *conn.Call, shown kmsg.Request, granted []authz.Grant) bool {
	if err := s.recordRequest(c, nil, shown, granted); err != nil {
		return false
	}
	s.recordErrors(c)
	return true
}

// recordErrors adds the errors of the response to the audit log, when the handler replies.
func (s *Server) recordErrors(c *conn.Call) {
	client, header := ClientOf(c), c.Header
	c.EditReply(func(resp kmsg.Response) {
		if err := changeErrors(resp); err != nil {
			go s.auditor.Failed(&client, &header, err) // it waits for the disk, and the caller may hold a lock
		}
	})
}

// recordRequest adds a request, or the part of it that this broker executes, to the audit log. If it
// returns an error, the request must be refused.
func (s *Server) recordRequest(c *conn.Call, old any, req kmsg.Request, granted []authz.Grant) error {
	if s.auditor == nil {
		return nil
	}
	client := ClientOf(c)
	return s.auditor.Request(&client, &c.Header, old, req, granted)
}
