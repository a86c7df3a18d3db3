package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/cmd/gregor/client"
	"github.com/gregorbroker/gregor/cmd/gregor/client/moves"
	"github.com/gregorbroker/gregor/cmd/gregor/command"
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

// movesCommand is one call of gregor cluster moves.
type movesCommand struct {
	cancel, clear, throttle bool
	rate                    moves.Rate
	topics                  []string
	out                     *moves.Report
}

func newMovesCommand(o *client.Options) *cobra.Command {
	var c movesCommand
	cmd := &cobra.Command{
		Use: "moves [TOPIC...]", Short: "List the running moves with their progress, change their throttle, or cancel them", ValidArgsFunction: client.Complete(o, client.Topics),
		Long: `List the moves of all topics or of the named ones, also those that other tools have started.
The flags change only those throttles that gregor's commands have set.`,
		Example: `  gregor cluster moves -b broker:9092
  gregor cluster moves --throttle 200MB -b broker:9092
  gregor cluster moves orders --cancel -b broker:9092`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if c.throttle = cmd.Flags().Changed("throttle"); c.throttle && (c.cancel || c.clear || c.rate == 0 || len(args) > 0) {
				return command.Usage("--throttle needs a rate, applies to all topics, and excludes --cancel and --clear-throttles")
			}
			c.topics, c.out = args, moves.NewReport(cmd, o)
			if command.DryRun(cmd) {
				return c.preview(cmd, o)
			}
			ask := c.run
			if c.cancel {
				ask = client.Destructive(cmd, o, "", ask)
			}
			return client.Show(cmd, o, ask, printMoves)
		},
	}
	cmd.Flags().BoolVar(&c.cancel, "cancel", false, "cancel the moves, and remove their throttles")
	cmd.Flags().BoolVar(&c.clear, "clear-throttles", false, "remove the throttles that a killed command has left, unless a move needs them")
	cmd.Flags().Var(&c.rate, "throttle", "change the `rate` of the running moves, in bytes per second, such as 200MB")
	cmd.Flags().Lookup("throttle").DefValue = ""
	return command.Acts(cmd)
}

// preview lists the moves, and says what the flags would do to them.
func (c *movesCommand) preview(cmd *cobra.Command, o *client.Options) error {
	listing := movesCommand{topics: c.topics, out: c.out}
	return client.Show(cmd, o, listing.run, func(t io.Writer, list []Move) {
		printMoves(t, list)
		switch {
		case c.cancel:
			fmt.Fprintln(t, client.Count(len(list), "move", "moves"), "would be cancelled.")
		case c.clear:
			fmt.Fprintln(t, "The throttles of gregor's commands would be removed, unless a move needs them.")
		case c.throttle:
			fmt.Fprintf(t, "The throttles of gregor's commands would be set to %v/s.\n", &c.rate)
		}
	})
}

func (c *movesCommand) run(ctx context.Context, cl *kgo.Client) ([]Move, error) {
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
	if len(c.topics) > 0 {
		maps.DeleteFunc(state.Moving, func(k moves.Key, _ moves.Reassignment) bool { return !slices.Contains(c.topics, k.Topic) })
	}
	for _, topic := range c.topics {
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
	if c.cancel || c.clear {
		_, cleanUp, release := moves.Guard(ctx)
		defer release()
		ctx = cleanUp
	}
	var progress map[moves.Key]moves.Progress
	if c.cancel {
		running, err = s.Cancel(ctx, running, c.out.Warn)
	} else {
		progress, err = s.ReadProgress(ctx, state)
	}
	var behind map[moves.Key]moves.Progress
	if !c.throttle && !c.clear {
		behind = moves.FallingBehind(ctx, progress, func() map[moves.Key]moves.Progress {
			now, _ := s.ReadProgress(ctx, state) // the first look has reported the errors
			return now
		})
	}
	var list []Move
	automatic := 0
	for _, m := range running {
		out := Move{Topic: m.Topic, Partition: m.Partition, From: m.From, To: m.To, Copied: -1, Total: -1, Problem: state.Hindrance(m.Key()), Cancelled: c.cancel}
		if p, known := progress[m.Key()]; known {
			out.Copied, out.Total = p.Copied, p.Total
		}
		if _, falls := behind[m.Key()]; falls && out.Problem == "" {
			out.Problem = "it falls behind its producers. If the throttle is the limit: " + m.HowToSpeedUp()
		}
		if list = append(list, out); m.ByBalancer {
			automatic++
		}
	}
	if c.cancel && automatic > 0 {
		c.out.Warn("the automatic balancer has started %s, and will plan again; to prevent that, run 'gregor config set broker gregor.balance.auto.enable=false'",
			client.Count(automatic, "cancelled move", "cancelled moves"))
	}
	onDisks, disksErr := c.diskMoves(ctx, s, state)
	list = append(list, onDisks...)
	return list, errors.Join(append(errs, cmp.Or(err, disksErr), c.changeThrottles(ctx, s, state, len(state.Moving)+len(onDisks), automatic > 0))...)
}

// diskMoves lists or cancels the moves between disks, which only their brokers know.
func (c *movesCommand) diskMoves(ctx context.Context, s *moves.Session, state *moves.State) (list []Move, _ error) {
	disks, err := s.ReadDisks(ctx, state.Live, nil)
	for _, id := range state.Live {
		for _, m := range disks[id].Moves(id) {
			if len(c.topics) > 0 && !slices.Contains(c.topics, m.Topic) {
				continue
			}
			out := Move{Topic: m.Topic, Partition: m.Partition, From: []int32{id}, To: []int32{id}, FromDir: m.From, ToDir: m.To,
				Copied: min(m.Bytes, disks[id].Logs[m.Key].FutureSize), Total: m.Bytes}
			if disks[id].HasNoRoom(m.To) {
				out.Problem = "its new disk is nearly full: add --cancel"
			}
			if c.cancel {
				refusal := s.CancelDiskMove(ctx, m)
				out.Cancelled, err = refusal == nil, cmp.Or(err, refusal)
			}
			list = append(list, out)
		}
	}
	return list, err
}

// changeThrottles does what the flags ask for. `automatic` is set if the automatic balancer has started moves.
func (c *movesCommand) changeThrottles(ctx context.Context, s *moves.Session, state *moves.State, running int, automatic bool) error {
	t := moves.NewThrottler(s, c.out.Warn)
	if c.cancel || c.clear {
		return t.Clear(ctx)
	}
	if !c.throttle && running+len(c.topics) > 0 {
		return nil
	}
	brokers, err := t.Brokers(ctx, state.Live, moves.LeaderRate, moves.FollowerRate, moves.DiskRate)
	ownRate := fmt.Sprintf("the automatic balancer's moves have its own rate; change that with 'gregor config set broker gregor.balance.auto.rate=%d'", c.rate)
	switch {
	case !c.throttle:
		if len(brokers) > 0 {
			c.out.Warn("a command has throttled %s (%s); if it no longer runs, add --clear-throttles", client.Count(len(brokers), "broker", "brokers"), command.Join(brokers, ", "))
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
		c.out.Warn("%s", ownRate)
	}
	return errors.Join(err, t.ChangeRates(ctx, brokers, c.rate))
}

func printMoves(t io.Writer, list []Move) {
	if len(list) == 0 {
		fmt.Fprintln(t, "No partition is moving.")
		return
	}
	fmt.Fprintln(t, "PARTITION\tFROM\tTO\tCOPIED\tSTATE")
	for _, m := range list {
		copied, state := "-", "running"
		if m.Total >= 0 {
			copied = command.Bytes(m.Copied) + " of " + command.Bytes(m.Total)
		}
		if m.Cancelled {
			state = "cancelled"
		} else if m.Problem != "" {
			state = m.Problem
		}
		from, to := command.Join(m.From, ","), command.Join(m.To, ",")
		if m.ToDir != "" {
			from, to = from+":"+command.Text(m.FromDir), to+":"+command.Text(m.ToDir)
		}
		fmt.Fprintf(t, "%s-%d\t%s\t%s\t%s\t%s\n", command.Text(m.Topic), m.Partition, from, to, copied, state)
	}
}
