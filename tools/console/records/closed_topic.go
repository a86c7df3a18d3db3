package records

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/config"
	"github.com/gregorbroker/gregor/tools/console/web"
)

// unlessClosed makes an action that writes a record say at once that a mirror or a restore has closed its topic.
// A user who may not see the topic's settings learns that from the broker's refusal.
func unlessClosed(a web.Action) web.Action {
	form := a.Form
	a.Form = func(r *web.Request) (web.View, error) {
		topic, key := r.PathValue("topic"), prop.GregorMirrorSource.Name()
		if !r.May(kmsg.ACLOperationDescribeConfigs, topic) {
			return form(r)
		}
		found, _ := config.Ask(r.Context(), r.Client, kmsg.ConfigResourceTypeTopic, []string{topic}, key) // the form reports a cluster that fails
		for i := range found {
			if source := config.Values(&found[i])[key]; source != "" {
				return web.View{}, web.Invalid("The %v.", admin.ClosedError{Topic: topic, Source: source})
			}
		}
		return form(r)
	}
	return a
}
