package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tools/admin/moves"
	"github.com/gregorbroker/gregor/tools/human"
)

// Move is a running reassignment, or a move between the disks of a broker. Its JSON names must not change, because scripts use them.
type Move struct {
	Topic     string  `json:"topic"`
	Partition int32   `json:"partition"`
	From      []int32 `json:"from"`
	To        []int32 `json:"to"`
	Copied    int64   `json:"copiedBytes"` // for all new replicas together; -1 = not known
	Total     int64   `json:"totalBytes"`
	Problem   string  `json:"problem,omitempty"` // why it cannot go on
	Cancelled bool    `json:"cancelled"`
	FromDir   string  `json:"fromDir,omitempty"`
	ToDir     string  `json:"toDir,omitempty"`
}

// RunningMoves lists the running moves of some topics, or of all. It may also cancel them, or change their throttles.
type RunningMoves struct {
	Cancel         bool
	ClearThrottles bool // remove the throttles that no move needs
	SetsThrottle   bool // set the throttles to Rate
	Rate           moves.Rate
	Topics         []string
	Out            moves.Observer
}

// Run returns the moves, also those that it has cancelled, with the errors of single brokers and topics.
func (c *RunningMoves) Run(ctx context.Context, cl *kgo.Client) ([]Move, error) {
	s, err := moves.Open(ctx, cl)
	if err != nil {
		return nil, err
	}
	var state *moves.State
	if err := s.Retry(ctx, moves.BriefRetry, func() (err error) {
		state, err = moves.ReadAll(ctx, s)
		return err
	}); err != nil {
		return nil, err
	}
	errs := []error{state.Err()}
	if len(c.Topics) > 0 {
		maps.DeleteFunc(state.Moving, func(k moves.Key, _ moves.Reassignment) bool { return !slices.Contains(c.Topics, k.Topic) })
	}
	for _, topic := range c.Topics {
		if _, exists := state.Partitions[moves.Key{Topic: topic}]; !exists && state.Failed[topic] == nil {
			errs = append(errs, fmt.Errorf("topic %s: %w", topic, moves.WhyMissing(ctx, s, topic)))
		}
	}
	var running []moves.Running
	errs = append(errs, s.Retry(ctx, moves.BriefRetry, func() (err error) {
		running, err = s.Describe(ctx, state.Moving)
		return err
	}))
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	if c.Cancel || c.ClearThrottles {
		_, cleanUp, release := c.Out.Guard(ctx)
		defer release()
		ctx = cleanUp
	}
	var progress map[moves.Key]moves.Progress
	if c.Cancel {
		running, err = s.Cancel(ctx, running, c.Out.Warn)
	} else {
		progress, err = s.ReadProgress(ctx, state)
	}
	var behind map[moves.Key]moves.Progress
	if !c.SetsThrottle && !c.ClearThrottles {
		behind = moves.FallingBehind(ctx, progress, func() map[moves.Key]moves.Progress {
			now, _ := s.ReadProgress(ctx, state) // the first look has reported the errors
			return now
		})
	}
	var list []Move
	automatic := 0
	for _, m := range running {
		out := Move{Topic: m.Topic, Partition: m.Partition, From: m.From, To: m.To, Copied: -1, Total: -1, Problem: state.Hindrance(m.Key()), Cancelled: c.Cancel}
		if p, known := progress[m.Key()]; known {
			out.Copied, out.Total = p.Copied, p.Total
		}
		if _, falls := behind[m.Key()]; falls && out.Problem == "" {
			out.Problem = "it copies more slowly than producers write. If the throttle is the limit: " +
				m.HowToSpeedUp()
		}
		if list = append(list, out); m.ByBalancer {
			automatic++
		}
	}
	if c.Cancel && automatic > 0 {
		c.Out.Warn("the automatic balancer has started %s, and will plan again; to prevent that, run 'gregor config set broker gregor.balance.auto.enable=false'",
			human.Count(automatic, "cancelled move", "cancelled moves"))
	}
	onDisks, disksErr := c.diskMoves(ctx, s, state)
	list = append(list, onDisks...)
	return list, errors.Join(append(errs, cmp.Or(err, disksErr), c.changeThrottles(ctx, s, state, len(state.Moving)+len(onDisks), automatic > 0))...)
}

// diskMoves lists or cancels the moves between disks, which only their brokers know.
func (c *RunningMoves) diskMoves(ctx context.Context, s *moves.Session, state *moves.State) (list []Move, _ error) {
	disks, err := s.ReadDisks(ctx, state.Live, nil)
	for _, id := range state.Live {
		for _, m := range disks[id].Moves(id) {
			if len(c.Topics) > 0 && !slices.Contains(c.Topics, m.Topic) {
				continue
			}
			out := Move{Topic: m.Topic, Partition: m.Partition, From: []int32{id}, To: []int32{id}, FromDir: m.From, ToDir: m.To,
				Copied: min(m.Bytes, disks[id].Logs[m.Key].FutureSize), Total: m.Bytes}
			if disks[id].HasNoRoom(m.To) {
				out.Problem = "its new disk is nearly full: add --cancel"
			}
			if c.Cancel {
				refusal := s.CancelDiskMove(ctx, m)
				out.Cancelled, err = refusal == nil, cmp.Or(err, refusal)
			}
			list = append(list, out)
		}
	}
	return list, err
}

// changeThrottles does what the flags ask for. `automatic` is set if the automatic balancer has started moves.
func (c *RunningMoves) changeThrottles(ctx context.Context, s *moves.Session, state *moves.State, running int, automatic bool) error {
	t := moves.NewThrottler(s, c.Out.Warn)
	if c.Cancel || c.ClearThrottles {
		return t.Clear(ctx)
	}
	if !c.SetsThrottle && running+len(c.Topics) > 0 {
		return nil
	}
	brokers, err := t.Brokers(ctx, state.Live, moves.LeaderRate, moves.FollowerRate, moves.DiskRate)
	ownRate := fmt.Sprintf("the automatic balancer's moves have its own rate; change that with 'gregor config set broker gregor.balance.auto.rate=%d'", c.Rate)
	switch {
	case !c.SetsThrottle:
		if len(brokers) > 0 {
			c.Out.Warn("a command has throttled %s (%s); if it no longer runs, add --clear-throttles", human.Count(len(brokers), "broker", "brokers"), human.Join(brokers, ", "))
		}
		if errors.Is(err, kerr.ClusterAuthorizationFailed) { // a user who may list moves need not see configurations
			return nil
		}
		return err
	case len(brokers) == 0 && err == nil && automatic:
		return errors.New(ownRate)
	case len(brokers) == 0 && err == nil && running > len(state.Moving):
		return errors.New("no broker has a throttle of gregor's commands; for the moves between disks, set gregor.balance.auto.rate if they are automatic, or else " + moves.DiskRate)
	case len(brokers) == 0 && err == nil:
		return errors.New("no broker has a throttle of gregor's commands; change others with 'gregor config set broker ID " + moves.LeaderRate + "=… " + moves.FollowerRate + "=…'")
	case automatic:
		c.Out.Warn("%s", ownRate)
	}
	return errors.Join(err, t.ChangeRates(ctx, brokers, c.Rate))
}
