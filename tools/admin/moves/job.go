package moves

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/gregorbroker/gregor/controller/balance"
	"github.com/gregorbroker/gregor/tools/human"
)

// Job is the goal of a command. The zero value balances the cluster.
type Job struct {
	Drain []int32 // brokers to empty
	Rack  string  // if set, the first survey puts its brokers into Drain
	// Topic gets this number of Replicas.
	Topic    string
	Replicas int
	// Check may refuse the job before a plan is printed.
	Check func(ctx context.Context, s *Session, v *Survey, warn func(format string, args ...any)) error
}

func (j *Job) isBalance() bool { return len(j.Drain) == 0 && j.Topic == "" }

// concerns reports whether the job may have to change a partition with these replicas.
func (j *Job) concerns(topic string, replicas []int32) bool {
	return j.isBalance() || topic == j.Topic || slices.ContainsFunc(replicas, func(id int32) bool { return slices.Contains(j.Drain, id) })
}

// survey reads the cluster, and lets Check refuse the job.
func (j *Job) survey(ctx context.Context, s *Session, warn func(format string, args ...any)) (*Survey, error) {
	v, err := s.Survey(ctx, BriefRetry)
	if err == nil && j.Rack != "" {
		if j.Drain = v.InRack(j.Rack); j.Drain == nil {
			return nil, v.UnknownRack(j.Rack)
		}
	}
	if err == nil && j.Check != nil {
		err = j.Check(ctx, s, v, warn)
	}
	return v, err
}

// hiddenErr returns an error if a broker that the job changes has logs that the user may not see.
func (j *Job) hiddenErr(v *Survey) error {
	if j.isBalance() {
		return v.hiddenErr(v.Live)
	}
	return v.hiddenErr(j.Drain)
}

// plan returns the planner's input and its plan.
func (j *Job) plan(v *Survey) (balance.Cluster, balance.Plan) {
	c := v.Cluster(j.Drain)
	var unknown []balance.Obstacle
	excluded := map[Key]bool{}
	for i := range c.Partitions {
		p := &c.Partitions[i]
		k := Key{p.Topic, p.Index}
		if p.Topic == j.Topic {
			p.Want = j.Replicas
		}
		if _, moving := v.Moving[k]; !j.concerns(p.Topic, p.Replicas) {
			p.Moving, excluded[k] = true, true
		} else if p.Moving && !moving && p.Want != len(p.Replicas) {
			excluded[k] = true
			unknown = append(unknown, balance.Obstacle{Topic: p.Topic, Partition: p.Index, Reason: "no replica in sync has reported its size; run 'gregor doctor'"})
		}
	}
	plan := balance.Make(c, balance.Goals{Even: j.isBalance()})
	plan.Obstacles = append(slices.DeleteFunc(plan.Obstacles, func(o balance.Obstacle) bool { return excluded[Key{o.Topic, o.Partition}] }), unknown...)
	return c, plan
}

// unreached returns an error if the goal of a drain or of a change of replicas is not reached.
func (j *Job) unreached(v *Survey) error {
	var errs []error
	left, wrong := map[int32]int{}, 0
	for k, p := range v.Partitions {
		for _, id := range p.Replicas {
			left[id]++
		}
		if k.Topic == j.Topic && len(p.Replicas) != j.Replicas {
			wrong++
		}
	}
	if wrong > 0 {
		errs = append(errs, fmt.Errorf("topic %s has %s with another number of replicas than %d", j.Topic, human.Count(wrong, "partition", "partitions"), j.Replicas))
	}
	for _, id := range j.Drain {
		if left[id] > 0 {
			errs = append(errs, fmt.Errorf("broker %d still has %s", id, human.Count(left[id], "replica", "replicas")))
		}
		if hidden := v.hiddenOn(id); len(hidden) > 0 {
			errs = append(errs, hiddenError(id, hidden))
		}
	}
	return errors.Join(errs...)
}

// The defaults of --throttle and --moves-per-broker.
const (
	DefaultRate      Rate = 50e6
	DefaultPerBroker int  = 5
)

// Options say how a job runs.
type Options struct {
	Execute     bool // otherwise the job only reports its plan
	Partial     bool // run the possible moves although other partitions cannot be moved
	Rate        Rate
	PerBroker   int           // moves at the same time
	GiveUpAfter time.Duration // without progress; 0 waits indefinitely
}

// Run reports the plan for a job and, with Execute, runs it.
func (j Job) Run(ctx context.Context, s *Session, o Options, out Observer) error {
	v, err := j.survey(ctx, s, out.Warn)
	if err != nil {
		return err
	}
	cleanUp, release := ctx, func() {}
	if o.Execute { // before the plan is printed, which a closed pipe would end
		ctx, cleanUp, release = out.Guard(ctx)
	}
	defer release()
	p := j.propose(v)
	showPlan(out, p)
	for _, c := range j.describeCordon(ctx, s, v) {
		out.Warn("%s", c.Text)
	}
	obstacles, hidden := j.lastingObstacles(p), j.hiddenErr(v)
	switch {
	case !o.Execute:
		if p.changes() > 0 && len(obstacles) == 0 && hidden == nil {
			out.Hint("Nothing was changed. Add --execute to run the plan.")
		} else if len(p.Moves) > 0 {
			out.Hint("Nothing was changed. Remove the obstacles, or add --execute --partial to run only these moves.")
		}
		return errors.Join(v.Err(), hidden, obstacleError(p.Obstacles))
	case len(obstacles) > 0 && (!o.Partial || p.changes() == 0):
		out.Say(Entry{Kind: "stopped", Message: "Nothing was changed."})
		return errors.Join(v.Err(), hidden, refusal(p, obstacles))
	case hidden != nil && !o.Partial:
		out.Say(Entry{Kind: "stopped", Message: "Nothing was changed."})
		return errors.Join(v.Err(), fmt.Errorf("%w, or add --partial", hidden))
	}
	r := &run{Options: &o, job: &j, s: s, out: out, throttler: NewThrottler(s, out.Warn), cleanUp: cleanUp, moved: map[Key]bool{}}
	return r.execute(ctx, p)
}

// maxRounds limits the plans of one command, in case something else keeps undoing its moves.
const maxRounds = 10

// execute runs the first plan and the later ones. However they end, it removes the throttles.
func (r *run) execute(ctx context.Context, p proposal) error {
	last, err := r.rounds(ctx, p)
	if ctx.Err() == nil {
		err = errors.Join(err, r.electLeaders(ctx))
	}
	if ctx.Err() != nil {
		err = errors.New("interrupted; repeat the command to go on")
	}
	if err = errors.Join(err, r.cancelRunning(), r.cancelDiskMoves(), r.throttler.Clear(r.cleanUp)); err != nil {
		r.result("stopped", r.finished, r.copied, "")
		return err
	}
	r.result("done", r.finished, r.copied, r.job.conclusion(last))
	return nil
}

// rounds plans again after each plan, until no move is left. It returns the last survey, or an error.
func (r *run) rounds(ctx context.Context, p proposal) (*Survey, error) {
	if err := r.cordon(ctx, p.survey); err != nil {
		return nil, err
	}
	for round := 1; ; round++ {
		r.adopt(p.survey)
		if round > 1 && p.changes()+len(r.running) == 0 {
			return p.survey, errors.Join(p.survey.Err(), obstacleError(p.Obstacles), r.job.unreached(p.survey))
		}
		if round > maxRounds {
			return nil, fmt.Errorf("moves are still needed after %d plans: sizes change quickly, or another tool moves partitions", maxRounds)
		}
		if err := r.cancelFirst(ctx, p.cancel); err != nil {
			return nil, err
		}
		if err := r.runDiskMoves(ctx, p.survey, p.DiskMoves); err != nil {
			return nil, err
		}
		if err := r.runPlan(ctx, p.survey, p.Moves); err != nil {
			return nil, err
		}
		v, err := r.s.Survey(ctx, longRetry)
		if err != nil {
			return nil, err
		}
		if r.job.isBalance() {
			for id, disks := range v.Disks {
				disks.ExpectFreeSpace(p.survey.Disks[id])
			}
		}
		next := r.job.propose(v)
		if next.changes() > 0 || !slices.Equal(next.Obstacles, p.Obstacles) {
			r.out.Hint("\nThe next plan:")
			showPlan(r.out, next)
		}
		p = next
	}
}

// adopt watches the reassignments that the job must wait for: those of a command that was killed, and those of others
// that concern a drained broker or the topic.
func (r *run) adopt(v *Survey) {
	for _, m := range v.running {
		if k := m.Key(); r.job.concerns(k.Topic, v.Moving[k].Replicas) && (m.ByCommand || !r.job.isBalance()) {
			size, _ := sizeOf(k, v.Partitions[k], v.Disks) // only for the progress bar
			m.Bytes = size * int64(len(v.Moving[k].Adding))
			r.running = append(r.running, newActive(m, v.Partitions[k].TopicID))
		}
	}
}

// electLeaders makes the first replica the leader of the moved partitions. A balance does so for all partitions.
func (r *run) electLeaders(ctx context.Context) error {
	var refused map[Key]error
	err := r.s.Retry(ctx, cleanUpRetry, func() error {
		state, err := ReadTopics(ctx, r.s, nil)
		if err != nil {
			return err
		}
		var keys []Key
		for k, p := range state.Partitions {
			if (r.moved[k] || r.job.isBalance()) && p.needsElection() {
				keys = append(keys, k)
			}
		}
		refused, err = electPreferred(ctx, r.s, keys)
		return err
	})
	for _, k := range SortedKeys(refused) {
		err = errors.Join(err, fmt.Errorf("elect the preferred leader of %v: %w", k, refused[k]))
	}
	return err
}

func (j *Job) conclusion(v *Survey) string {
	registered := slices.DeleteFunc(slices.Clone(j.Drain), func(id int32) bool {
		_, found := v.Racks[id]
		return !found && v.Complete
	})
	text := fmt.Sprintf("Brokers %s are empty.", human.Join(j.Drain, ", "))
	switch {
	case j.Topic != "":
		return fmt.Sprintf("Each partition of %s has %s.", j.Topic, human.Count(j.Replicas, "replica", "replicas"))
	case len(j.Drain) == 0:
		return ""
	case len(j.Drain) == 1:
		text = fmt.Sprintf("Broker %d is empty.", j.Drain[0])
	}
	if len(registered) == 0 {
		return text
	}
	them, stop := "it", ""
	if len(j.Drain) > 1 {
		them = "them"
	}
	if live := slices.DeleteFunc(slices.Clone(j.Drain), func(id int32) bool { return !v.IsLive(id) }); len(live) == len(j.Drain) {
		stop = "stop " + them + " and "
	} else if len(live) > 0 {
		stop = "stop " + human.Join(live, ", ") + " and "
	}
	return fmt.Sprintf("%s To remove %s, %srun 'gregor cluster unregister %s'.", text, them, stop, human.Join(registered, " "))
}
