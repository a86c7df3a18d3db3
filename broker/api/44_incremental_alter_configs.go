package api

import (
	"github.com/gregorbroker/gregor/controller/authz"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// IncrementalAlterConfigs, versions 0 and 1: changes single configuration keys (KIP-339). A request
// can set or delete a value, and add elements to a list or remove them. The broker changes its log
// levels itself (KIP-412), and forwards all other changes to the controller. v1: flexible.
func incrementalAlterConfigsHandler(p Parts) Handle {
	a := &alterer{config: p.Config, check: p.CheckConfig, node: p.Node, loggers: p.Loggers, forward: p.Forward, access: p.Authorizer,
		replicas: p.Replicas, record: p.record}
	return Typed(a.incrementalAlterConfigs)
}

func (a *alterer) incrementalAlterConfigs(c *conn.Call, r *kmsg.IncrementalAlterConfigsRequest) {
	type resource = kmsg.IncrementalAlterConfigsRequestResource
	x := alteration[resource]{
		named: func(q *resource) resourceID { return resourceID{q.ResourceType, q.ResourceName} },
		judge: func(q *resource, id resourceID) (bool, resourceError) {
			return a.judgeChanges(c, q, id, r.ValidateOnly)
		},
		ask: func(rest []resource) (outcomes, error) {
			q := *r
			q.Resources = rest
			resp, err := forwardedAs[*kmsg.IncrementalAlterConfigsResponse](a, c, &q)
			if err != nil {
				return nil, err
			}
			got := outcomes{}
			for _, o := range resp.Resources {
				got[resourceID{o.ResourceType, o.ResourceName}] = outcome{o.ErrorCode, o.ErrorMessage}
			}
			return got, nil
		},
		reply: func(all []outcome) {
			resp := r.ResponseKind().(*kmsg.IncrementalAlterConfigsResponse)
			for i, q := range r.Resources {
				out := kmsg.NewIncrementalAlterConfigsResponseResource()
				out.ResourceType, out.ResourceName, out.ErrorCode, out.ErrorMessage = q.ResourceType, q.ResourceName, all[i].code, all[i].text
				resp.Resources = append(resp.Resources, out)
			}
			c.Reply(resp)
		},
	}
	x.run(r.Resources)
}

// judgeChanges validates the changes of one resource. It also applies changes of log levels, unless
// validateOnly is set.
func (a *alterer) judgeChanges(c *conn.Call, q *kmsg.IncrementalAlterConfigsRequestResource, id resourceID, validateOnly bool) (done bool, e resourceError) {
	changeOf := func(c *kmsg.IncrementalAlterConfigsRequestResourceConfig) change {
		return change{c.Name, c.Value, int8(c.Op)}
	}
	switch e = checkShape(q.Configs, changeOf); {
	case e.code != nil:
	case int8(id.typ) == image.BrokerLoggerResource:
		return true, a.alterLoggers(c, q, validateOnly)
	default:
		e = a.checkResource(c, id, func() (map[string]string, resourceError) {
			return applyChanges(a.present(id.name), q.Configs, changeOf)
		})
	}
	if e.code == nil {
		e = checkLetterPrefix(a, c, id, q.Configs, changeOf)
	}
	return false, e
}

// alterLoggers validates changes of log levels. Unless validateOnly is set, it also adds them to the
// audit log and applies them.
func (a *alterer) alterLoggers(c *conn.Call, q *kmsg.IncrementalAlterConfigsRequestResource, validateOnly bool) resourceError {
	var granted []authz.Grant
	client := a.access.of(c)
	client.granted = &granted
	if !client.cluster(opAlterConfigs) {
		return resourceError{kerr.ClusterAuthorizationFailed, kerr.ClusterAuthorizationFailed.Description}
	}
	if code, text := a.loggers.Check(a.node, q); code != nil || validateOnly {
		return resourceError{code, text}
	}
	part := kmsg.NewPtrIncrementalAlterConfigsRequest()
	part.Resources = append(part.Resources, *q)
	old, levels := map[string]string{}, a.loggers.All()
	for _, l := range q.Configs {
		old[l.Name] = levels[l.Name]
	}
	if err := a.record(c, old, part, granted); err != nil {
		return resourceError{kerr.PolicyViolation, kerr.PolicyViolation.Description}
	}
	a.loggers.Apply(q)
	return resourceError{}
}
