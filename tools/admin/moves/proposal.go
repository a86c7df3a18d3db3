package moves

import (
	"fmt"
	"maps"
	"slices"

	"github.com/gregorbroker/gregor/controller/balance"
	"github.com/gregorbroker/gregor/tools/human"
)

// proposal is what a job would do next.
type proposal struct {
	balance.Plan
	cancel  []Running // before the moves start
	survey  *Survey   // as it will be when they are cancelled
	cluster balance.Cluster
}

func (j *Job) propose(v *Survey) (p proposal) {
	for _, m := range v.running {
		if j.mustCancel(v.State, m) {
			p.cancel = append(p.cancel, m)
		}
	}
	p.survey = v.assume(p.cancel, func(m Running) []int32 { return m.From })
	p.cluster, p.Plan = j.plan(p.survey)
	return p
}

func (p proposal) changes() int { return len(p.Moves) + len(p.DiskMoves) + len(p.cancel) }

// warn reports what an operator should know of a proposal.
func (p proposal) warn(warn func(format string, args ...any)) {
	for _, w := range p.Warnings {
		warn("%s", w)
	}
	if len(p.cancel) > 0 {
		warn("the plan first cancels %s for a broker that is drained or down, such as that of %v", human.Count(len(p.cancel), "move that waits", "moves that wait"), p.cancel[0].Key())
	}
	for _, id := range p.survey.Live {
		for _, log := range p.survey.Disks[id].Logs {
			if log.FutureDir != "" {
				warn("the plan assumes that the moves between the disks of broker %d end; 'gregor cluster moves' shows them", id)
				break
			}
		}
	}
	if moving := len(p.survey.Moving); moving > 0 {
		warn("the plan omits %s; 'gregor cluster moves' shows them", human.Count(moving, "partition that is moving", "partitions that are moving"))
	}
}

// mustCancel reports whether the job would wait for a move without effect: the move fills a drained broker, or it needs
// a broker that is down. Another tool's move is cancelled only because of a drained broker.
func (j *Job) mustCancel(s *State, m Running) bool {
	r := s.Moving[m.Key()]
	own := j.concerns(m.Topic, r.Replicas) && (m.ByCommand || m.ByBalancer && !j.isBalance())
	return slices.ContainsFunc(r.awaited(), func(id int32) bool {
		drained := slices.Contains(j.Drain, id)
		return drained && slices.Contains(r.Adding, id) || !s.IsLive(id) && (drained || own)
	})
}

// assume returns the survey as it will be when some moves have ended with the given replicas.
func (v *Survey) assume(ended []Running, replicas func(Running) []int32) *Survey {
	if len(ended) == 0 {
		return v
	}
	out, state := *v, *v.State
	out.State, state.Partitions, state.Moving = &state, maps.Clone(v.Partitions), maps.Clone(v.Moving)
	for _, m := range ended {
		delete(state.Moving, m.Key())
		if p, exists := state.Partitions[m.Key()]; exists {
			p.Replicas = replicas(m)
			state.Partitions[m.Key()] = p
		}
	}
	out.running = slices.DeleteFunc(slices.Clone(v.running), func(m Running) bool { return state.Moving[m.Key()].Replicas == nil })
	return &out
}

// lastingObstacles returns the obstacles that remain when the running moves have ended.
func (j *Job) lastingObstacles(p proposal) []balance.Obstacle {
	if len(p.survey.running) == 0 {
		return p.Obstacles
	}
	_, plan := j.plan(p.survey.assume(p.survey.running, func(m Running) []int32 { return m.To }))
	return plan.Obstacles
}

// refusal returns the error of a command that does not start because of obstacles.
func refusal(p proposal, obstacles []balance.Obstacle) error {
	o, other := obstacles[0], ""
	if len(p.Moves) > 0 {
		other = fmt.Sprintf("\nto run the plan's %s nevertheless, add --partial", human.Count(len(p.Moves), "move", "moves"))
	}
	return fmt.Errorf("%w, such as %v: %s%s", obstacleError(obstacles), Key{o.Topic, o.Partition}, o.Reason, other)
}

func obstacleError(obstacles []balance.Obstacle) error {
	if len(obstacles) == 0 {
		return nil
	}
	return fmt.Errorf("%s cannot be moved as needed", human.Count(len(obstacles), "partition", "partitions"))
}
