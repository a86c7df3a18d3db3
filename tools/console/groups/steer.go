package groups

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tools/console/web"
)

// queueCommand is an action whose command needs only the name of a queue.
type queueCommand struct {
	command, verb, button string
	hasAllFlag            bool
	needs                 kmsg.ACLOperation
}

var (
	pauseQueue   = queueCommand{command: "share pause", verb: "Pause", button: "Pause queue", needs: kmsg.ACLOperationAlterConfigs}
	resumeQueue  = queueCommand{command: "share resume", verb: "Resume", button: "Resume queue", needs: kmsg.ACLOperationAlterConfigs}
	retryAllJobs = queueCommand{command: "share retry", verb: "Retry the delayed jobs of", button: "Retry all jobs", hasAllFlag: true,
		needs: kmsg.ACLOperationRead}
)

func (c queueCommand) action() web.Action {
	return web.Action{Needs: web.OnGroup(c.needs), Form: c.form, Plan: c.plan}
}

func (c queueCommand) form(r *web.Request) (web.View, error) {
	q, err := describeQueue(r)
	if err != nil {
		return web.View{}, err
	}
	return web.View{Title: c.verb + " the queue " + label(q.Group), Parents: q.parents()}, nil
}

func (c queueCommand) plan(r *web.Request) (web.Plan, error) {
	name := r.Param("name")
	plan := web.Plan{Button: c.button, Next: address("/queue", name)}
	return web.Previewed(r, plan, web.Gregor(c.command, name).Switch("all", c.hasAllFlag), name)
}
