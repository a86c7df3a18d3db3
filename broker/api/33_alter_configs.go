package api

import (
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// AlterConfigs, versions 0 to 2: replaces the whole dynamic configuration of each resource. Newer
// clients send IncrementalAlterConfigs instead. AlterConfigs cannot change log levels. v2: flexible.
func alterConfigsHandler(p Parts) Handle {
	a := &alterer{config: p.Config, check: p.CheckConfig, node: p.Node, forward: p.Forward, access: p.Authorizer, replicas: p.Replicas}
	return Typed(a.alterConfigs)
}

func (a *alterer) alterConfigs(c *conn.Call, r *kmsg.AlterConfigsRequest) {
	type resource = kmsg.AlterConfigsRequestResource
	x := alteration[resource]{
		named: func(q *resource) resourceID { return resourceID{q.ResourceType, q.ResourceName} },
		judge: func(q *resource, id resourceID) (bool, resourceError) { return a.judgeWhole(c, q, id) },
		ask: func(rest []resource) (outcomes, error) {
			q := *r
			q.Resources = rest
			resp, err := forwardedAs[*kmsg.AlterConfigsResponse](a, c, &q)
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
			resp := r.ResponseKind().(*kmsg.AlterConfigsResponse)
			for i, q := range r.Resources {
				out := kmsg.NewAlterConfigsResponseResource()
				out.ResourceType, out.ResourceName, out.ErrorCode, out.ErrorMessage = q.ResourceType, q.ResourceName, all[i].code, all[i].text
				resp.Resources = append(resp.Resources, out)
			}
			c.Reply(resp)
		},
	}
	x.run(r.Resources)
}

func (a *alterer) judgeWhole(call *conn.Call, q *kmsg.AlterConfigsRequestResource, id resourceID) (done bool, e resourceError) {
	changeOf := func(c *kmsg.AlterConfigsRequestResourceConfig) change { return change{c.Name, c.Value, opSet} }
	if e = checkShape(q.Configs, changeOf); e.code == nil {
		e = a.checkResource(call, id, func() (map[string]string, resourceError) {
			return applyChanges(map[string]string{}, q.Configs, changeOf)
		})
	}
	if e.code == nil {
		e = checkLetterPrefix(a, call, id, q.Configs, changeOf)
	}
	return false, e
}
