package active

import "github.com/gregorbroker/gregor/controller/decide"

// After returns the command that continues a postponed decision.
func (cmd Command) After(postponed *decide.Decision) Command {
	elected := postponed.Elected
	return func(e *decide.Env) (decide.Decision, error) {
		if e.Elected == nil { // otherwise a later decision has set it
			e.Elected = elected
		}
		return cmd(e)
	}
}

// postponedRequest is a request that must be decided again, for example because its elections wait for their leaders.
type postponedRequest struct {
	cmd   Command
	reply Reply
	until int64 // time at which the request times out, in ms
}

// postponedRequests are in the order of their arrival.
type postponedRequests struct {
	list []postponedRequest
	due  int64 // time of the next decision on all of them, in ms; valid if the list is not empty
}

func (p *postponedRequests) add(r postponedRequest, retryAt int64) {
	if len(p.list) == 0 {
		p.due = noDeadline
	}
	p.list, p.due = append(p.list, r), min(p.due, retryAt, r.until)
}

func (p *postponedRequests) take() []postponedRequest {
	list := p.list
	p.list = nil
	return list
}

// retryPostponed decides on the postponed requests again if that is due, and returns the time of the next call.
func (c *core) retryPostponed(now int64) (next int64) {
	if now >= c.postponed.due {
		for _, r := range c.postponed.take() {
			c.requestWithin(r.cmd, r.until, r.reply, now)
		}
	}
	if len(c.postponed.list) == 0 {
		return noDeadline
	}
	return c.postponed.due
}

// retryElections schedules all decisions that wait for leaders.
func (c *core) retryElections(now int64) {
	c.postponed.due = now
	for i := range c.tasks {
		if x := &c.tasks[i]; x.awaitsLeaders {
			x.due = now
		}
	}
}
