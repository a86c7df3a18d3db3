package api

import (
	"slices"

	"github.com/gregorbroker/gregor/controller/audit"
	"github.com/gregorbroker/gregor/controller/authz"
	"github.com/gregorbroker/gregor/controller/decide"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// incrementalAlterConfigs returns the handler for changes of single configuration keys. This node
// changes its log levels itself, also if it is not the active controller. The active controller decides
// about all other resources.
func (s *Server) incrementalAlterConfigs() handle {
	others := command(s.parts.Active, decide.IncrementalAlterConfigs)
	placeHolds := command(s.parts.Active, decide.PlaceHolds)
	return typed(func(r *request, req *kmsg.IncrementalAlterConfigsRequest) {
		if extensions.PlaceHoldsTag.In(&req.UnknownTags) {
			placeHolds(r)
			return
		}
		var done []kmsg.IncrementalAlterConfigsResponseResource
		req.Resources = slices.DeleteFunc(req.Resources, func(q kmsg.IncrementalAlterConfigsRequestResource) bool {
			if q.ResourceType != kmsg.ConfigResourceTypeBrokerLogger {
				return false
			}
			done = append(done, s.alterLoggers(r, &q, req.ValidateOnly))
			return true
		})
		if len(done) == 0 {
			others(r)
			return
		}
		r.editReply(func(resp kmsg.Response) {
			all := resp.(*kmsg.IncrementalAlterConfigsResponse)
			all.Resources = append(all.Resources, done...)
		})
		if len(req.Resources) == 0 {
			r.reply(req.ResponseKind())
			return
		}
		others(r)
	})
}

// alterLoggers changes log levels of this node and returns the response.
func (s *Server) alterLoggers(r *request, q *kmsg.IncrementalAlterConfigsRequestResource, validateOnly bool) kmsg.IncrementalAlterConfigsResponseResource {
	out := kmsg.NewIncrementalAlterConfigsResponseResource()
	out.ResourceType, out.ResourceName = q.ResourceType, q.ResourceName
	refuse := func(code *kerr.Error, text string) kmsg.IncrementalAlterConfigsResponseResource {
		out.ErrorCode, out.ErrorMessage = code.Code, &text
		return out
	}
	one := *r // its entry in the audit log has only this change
	one.granted = nil
	if !one.allows(kmsg.ACLOperationClusterAction, kmsg.ACLResourceTypeCluster, authz.ClusterName) {
		return refuse(kerr.ClusterAuthorizationFailed, kerr.ClusterAuthorizationFailed.Description)
	}
	if code, text := s.parts.Loggers.Check(s.parts.Node.ID, q); code != nil {
		return refuse(code, text)
	}
	if validateOnly {
		return out
	}
	if r.auditor != nil {
		if err := one.record([]audit.Change{{Record: "IncrementalAlterConfigs", New: q}}); err != nil {
			return refuse(kerr.PolicyViolation, err.Error())
		}
	}
	s.parts.Loggers.Apply(q)
	return out
}
