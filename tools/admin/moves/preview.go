package moves

import (
	"context"
	"errors"
	"fmt"

	"github.com/gregorbroker/gregor/controller/balance"
	"github.com/gregorbroker/gregor/tools/admin/consequence"
	"github.com/gregorbroker/gregor/tools/human"
)

// Preview is what a job would do first.
type Preview struct {
	balance.Plan // its Warnings are all those of the command, and its Moves include the DiskMoves
	Brokers      []BrokerChange
	Cancels      int  // running moves that are cancelled first
	Elections    int  // partitions that do not move, but get their preferred leader back
	Cordons      bool // a drained broker is not cordoned yet
	Consequences consequence.List
	// NeedsPartial is set if the job cannot reach its goal, so that the command starts only with --partial.
	NeedsPartial bool
	// Err has the errors of the topics and brokers that the plan omits.
	Err error
}

// Changes reports whether the job would change the cluster.
func (p *Preview) Changes() bool {
	return len(p.Moves)+p.Cancels > 0 || !p.NeedsPartial && (p.Elections > 0 || p.Cordons)
}

// Preview plans the job, and changes nothing. If Check refuses the job, the error is a human.UsageError.
func (j *Job) Preview(ctx context.Context, s *Session) (*Preview, error) {
	var warnings []string
	warn := func(format string, args ...any) { warnings = append(warnings, fmt.Sprintf(format, args...)) }
	v, err := j.survey(ctx, s, warn)
	if err != nil && v != nil && ctx.Err() == nil {
		return nil, human.AsUsage(err)
	} else if err != nil {
		return nil, err
	}
	p, hidden := j.propose(v), j.hiddenErr(v)
	p.warn(warn)
	out := &Preview{Plan: p.Plan, Brokers: p.brokers(), Cancels: len(p.cancel), Err: errors.Join(v.Err(), hidden)}
	out.Warnings, out.NeedsPartial = warnings, hidden != nil || len(j.lastingObstacles(p)) > 0
	for _, m := range p.DiskMoves {
		out.Moves = append(out.Moves, asMove(m))
	}
	for _, id := range j.Drain {
		out.Cordons = out.Cordons || v.Disks[id].CanCordon && !v.Disks[id].AllCordoned()
	}
	out.Consequences = j.describeCordon(ctx, s, v)
	targets := p.targets()
	for k, partition := range v.Partitions {
		if _, moving := v.Moving[k]; j.isBalance() && !moving && targets[k] == nil && partition.needsElection() {
			out.Elections++
		}
	}
	return out, nil
}

// Load is what a broker holds.
type Load struct {
	Replicas, Leaders int // Leaders counts the preferred ones
	Bytes             int64
}

// BrokerChange is a broker before and after the moves of a plan.
type BrokerChange struct {
	balance.Broker
	Status        string // serving, draining, down, dead or "no sizes"
	Before, After Load
}

func addLoad(loads map[int32]Load, replicas []int32, size int64) {
	for i, id := range replicas {
		l := loads[id]
		if l.Replicas, l.Bytes = l.Replicas+1, l.Bytes+size; i == 0 {
			l.Leaders++
		}
		loads[id] = l
	}
}

func (p proposal) targets() map[Key][]int32 {
	targets := map[Key][]int32{}
	for _, m := range p.Moves {
		targets[keyOf(m)] = m.To
	}
	return targets
}

func (p proposal) brokers() (out []BrokerChange) {
	targets, before, after := p.targets(), map[int32]Load{}, map[int32]Load{}
	for _, partition := range p.cluster.Partitions {
		to, moved := targets[Key{partition.Topic, partition.Index}]
		if !moved {
			to = partition.Replicas
		}
		addLoad(before, partition.Replicas, partition.Size)
		addLoad(after, to, partition.Size)
	}
	for _, b := range p.cluster.Brokers {
		status := map[balance.State]string{balance.Serving: "serving", balance.Away: "down", balance.Draining: "draining", balance.Dead: "dead"}[b.State]
		if b.State == balance.Away && p.survey.IsLive(b.ID) {
			status = "no sizes"
		}
		out = append(out, BrokerChange{b, status, before[b.ID], after[b.ID]})
	}
	return out
}
