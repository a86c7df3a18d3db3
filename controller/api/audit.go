package api

import (
	"github.com/gregorbroker/gregor/controller/audit"
	"github.com/gregorbroker/gregor/controller/authz"
	"github.com/gregorbroker/gregor/controller/decide"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/apikey"
	"github.com/gregorbroker/gregor/protocol/frame"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Auditor records the changes that clients make, and the operations that are denied.
type Auditor interface {
	// Change is called before the records of a change are appended. If Change returns an error, the
	// records are not appended. The list `granted` has the operations that the change needed.
	Change(c *authz.Client, h *frame.Header, changes []audit.Change, granted []authz.Grant) error
	// Failed is called if a change fails after it was recorded with the method Change.
	Failed(c *authz.Client, h *frame.Header, err error)
	// Denied is called for each denied operation. The last argument is the access control entry that
	// denies the operation, or nil if no entry does.
	Denied(c *authz.Client, h *frame.Header, op kmsg.ACLOperation, t kmsg.ACLResourceType, name string, by *image.ACL)
}

// decideAndRecord() calls the function f, which decides a request, and records the resulting change in the
// audit log. Requests between nodes are not recorded.
func (r *request) decideAndRecord(e *decide.Env, f func() (decide.Decision, error)) (decide.Decision, error) {
	if r.overtaken != nil && r.overtaken() { // only here are the requests of all connections in one order
		return decide.Decision{}, errLate
	}
	d, err := f()
	if err != nil || r.auditor == nil || len(d.Changes()) == 0 {
		return d, err
	}
	if !r.isChange() {
		return d, nil
	}
	if err := r.record(audit.Changes(e.Image, d.Changes())); err != nil {
		return decide.Decision{}, err
	}
	return d, nil
}

// isChange reports whether the request may be an administrative change. Requests between nodes are not.
func (r *request) isChange() bool {
	key, _ := apikey.Lookup(r.header.Key)
	return key.Forwardable && r.header.Key != apikey.AllocateProducerIds
}

// record adds changes to the audit log before they are made. If it returns an error, the changes must
// not be made.
func (r *request) record(changes []audit.Change) error {
	if err := r.auditor.Change(&r.client, &r.header, changes, audit.Needed(r.granted, changes)); err != nil {
		return &decide.Error{Code: kerr.PolicyViolation.Code, Message: "The change is refused, because it cannot be written to the audit log."}
	}
	r.recorded = true
	return nil
}

// changeVoters returns the handler for requests that add or remove a voter of the quorum. The metadata
// image does not contain the voters, so the audit log takes the voter from the request.
func (s *Server) changeVoters() handle {
	return func(r *request) {
		if r.auditor == nil {
			s.raft()(r)
			return
		}
		if err := r.record([]audit.Change{{Record: "VotersRecord", New: voterOf(r.body)}}); err != nil {
			r.answer(nil, err)
			return
		}
		s.parts.Quorum.Handle(r.body, r.listener, func(resp kmsg.Response) {
			if err := kerr.ErrorForCode(voterError(resp)); err != nil {
				r.auditor.Failed(&r.client, &r.header, err)
			}
			r.reply(resp)
		})
	}
}

// voterOf returns the voter that a request adds or removes.
func voterOf(req kmsg.Request) map[string]any {
	switch q := req.(type) {
	case *kmsg.AddRaftVoterRequest:
		return map[string]any{"added": q.VoterID, "directory": ids.DirectoryID(q.VoterDirectoryID).String()}
	case *kmsg.RemoveRaftVoterRequest:
		return map[string]any{"removed": q.VoterID, "directory": ids.DirectoryID(q.VoterDirectoryID).String()}
	}
	return nil
}

// voterError returns the error code of a response to a change of the voters.
func voterError(resp kmsg.Response) int16 {
	switch r := resp.(type) {
	case *kmsg.AddRaftVoterResponse:
		return r.ErrorCode
	case *kmsg.RemoveRaftVoterResponse:
		return r.ErrorCode
	}
	return 0
}
