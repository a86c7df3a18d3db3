package logdir

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/cmd/gregor/client"
	"github.com/gregorbroker/gregor/cmd/gregor/client/offsets"
	"github.com/gregorbroker/gregor/cmd/gregor/command"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// Moved is a result of gregor logdir move. Its JSON names must not change, because scripts use them.
type Moved struct {
	Broker    int32  `json:"broker"`
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	From      string `json:"from"`
	To        string `json:"to"`
	Bytes     int64  `json:"bytes"`
	Result    string `json:"result"` // moved, moving, unchanged, or would be moved
}

// stallLimit is the time without progress after which the command no longer waits for its moves.
const stallLimit = time.Minute

// move is one run of gregor logdir move.
type move struct {
	topic, to  string
	partitions []int32
	broker     int32
	noWait     bool
	dryRun     bool
}

func newMoveCommand(o *client.Options) *cobra.Command {
	var m move
	cmd := &cobra.Command{
		Use: "move TOPIC --broker ID --to DIRECTORY", Short: "Move replicas to another log directory of their broker",
		Long: `Moves a broker's replicas of a topic to another of its log directories, and waits until they are
there. Clients are served meanwhile. The broker goes on if the command is interrupted; a move back
to the present directory cancels it. replica.alter.log.dirs.io.max.bytes.per.second limits the rate.`,
		Example: "  gregor logdir move orders --partition 0,1 --broker 1 --to /mnt/disk2/gregor -b broker:9092",
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) != 1 || m.to == "" || !cmd.Flags().Changed("broker") {
				return command.Usage("write gregor logdir move TOPIC --broker ID --to DIRECTORY ('gregor logdir list' shows them)")
			}
			m.topic, m.dryRun = args[0], command.DryRun(cmd)
			return client.Show(cmd, o, m.run, printMoved)
		},
	}
	cmd.Flags().Int32Var(&m.broker, "broker", 0, "`id` of the broker")
	cmd.Flags().StringVar(&m.to, "to", "", "the new log `directory`")
	cmd.Flags().Int32SliceVar(&m.partitions, "partition", nil, "`numbers` of the partitions, comma separated (default: all on the broker)")
	cmd.Flags().BoolVar(&m.noWait, "no-wait", false, "return when the moves have begun")
	return command.Acts(cmd)
}

func (m *move) run(ctx context.Context, cl *kgo.Client) ([]Moved, error) {
	dirs, err := Describe(ctx, cl, []int32{m.broker}, []string{m.topic})
	if err != nil {
		return nil, err
	}
	if err := m.findTarget(dirs); err != nil {
		return nil, err
	}
	moves, all := m.plan(dirs)
	if len(moves) == 0 || m.dryRun {
		return moves, errors.Join(all...)
	}
	refusals, err := m.start(ctx, cl, moves)
	if err != nil {
		return nil, errors.Join(append(all, err)...)
	}
	moves = slices.DeleteFunc(moves, func(x Moved) bool {
		all = append(all, offsets.Failed(ids.TopicPartition{Topic: m.topic, Partition: x.Partition}, refusals[x.Partition]))
		return refusals[x.Partition] != nil
	})
	if !m.noWait {
		all = append(all, m.wait(ctx, cl, moves))
	}
	return moves, errors.Join(all...)
}

// findTarget replaces m.to by the broker's spelling of the directory.
func (m *move) findTarget(dirs []Dir) error {
	var names []string
	for _, d := range dirs {
		if names = append(names, command.Text(d.Path)); path.Clean(d.Path) != path.Clean(m.to) {
			continue
		}
		if m.to = d.Path; d.Cordoned {
			return fmt.Errorf("broker %d: %s is cordoned; run 'gregor logdir uncordon' first", m.broker, command.Text(d.Path))
		}
		return d.failure()
	}
	return fmt.Errorf("broker %d has no log directory %s; it has %s", m.broker, command.Text(m.to), command.Join(names, ", "))
}

// plan leaves out partitions that the broker lacks, because it would remember the directory for a later replica.
func (m *move) plan(dirs []Dir) (moves []Moved, failed []error) {
	present := map[int32]Moved{}
	for _, d := range dirs {
		for _, r := range d.Replicas {
			x := Moved{m.broker, m.topic, r.Partition, d.Path, m.to, r.Bytes, "moving"}
			if d.Path == m.to {
				x.Result = "unchanged"
			} else if m.dryRun {
				x.Result = "would be moved"
			}
			if !r.Future {
				present[r.Partition] = x
			}
		}
		if len(m.partitions) == 0 { // a failed directory may have more replicas
			failed = append(failed, d.failure())
		}
	}
	wanted := slices.Compact(slices.Sorted(slices.Values(m.partitions)))
	if len(wanted) == 0 {
		wanted = slices.Sorted(maps.Keys(present))
	}
	if len(wanted) == 0 {
		failed = append(failed, fmt.Errorf("broker %d has no replica of topic %s", m.broker, command.Text(m.topic)))
	}
	for _, p := range wanted {
		if x, ok := present[p]; ok {
			moves = append(moves, x)
		} else {
			failed = append(failed, fmt.Errorf("broker %d has no replica of %s-%d", m.broker, command.Text(m.topic), p))
		}
	}
	return moves, failed
}

func partitionsOf(moves []Moved) (out []int32) {
	for _, x := range moves {
		out = append(out, x.Partition)
	}
	return out
}

// start returns the error of each partition. It also names the unchanged ones, which cancels their earlier moves.
func (m *move) start(ctx context.Context, cl *kgo.Client, moves []Moved) (map[int32]error, error) {
	req := kmsg.NewPtrAlterReplicaLogDirsRequest()
	req.Dirs = []kmsg.AlterReplicaLogDirsRequestDir{{Dir: m.to, Topics: []kmsg.AlterReplicaLogDirsRequestDirTopic{{Topic: m.topic, Partitions: partitionsOf(moves)}}}}
	resp, err := req.RequestWith(ctx, cl.Broker(int(m.broker)))
	if err != nil {
		return nil, fmt.Errorf("broker %d: %w", m.broker, err)
	}
	refusals := map[int32]error{}
	for _, x := range moves {
		refusals[x.Partition] = offsets.ErrNoAnswer
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			refusals[p.Partition] = kerr.ErrorForCode(p.ErrorCode)
		}
	}
	return refusals, nil
}

// wait updates the results of the moves until none is running.
func (m *move) wait(ctx context.Context, cl *kgo.Client, moves []Moved) error {
	bar := command.NewProgress(os.Stderr, "copying")
	defer bar.End()
	var total, shown int64
	for _, x := range moves {
		total += x.Bytes
	}
	bar.SetTotal(total)
	asked, progressed := []kmsg.DescribeLogDirsRequestTopic{{Topic: m.topic, Partitions: partitionsOf(moves)}}, time.Now()
	for delay := 10 * time.Millisecond; ; delay = min(2*delay, time.Second) {
		dirs, err := describeBroker(ctx, cl, m.broker, asked, nil)
		i := slices.IndexFunc(dirs, func(d Dir) bool { return d.Path == m.to })
		if err != nil || i < 0 || ctx.Err() != nil {
			return fmt.Errorf("the moves may go on, and 'gregor logdir list --replicas' shows them: %w", cmp.Or(context.Cause(ctx), err, offsets.ErrNoAnswer))
		}
		running := update(moves, dirs[i].Replicas)
		if dirs[i].Bytes != shown {
			bar.Add(min(dirs[i].Bytes, total) - min(shown, total))
			shown, progressed = dirs[i].Bytes, time.Now()
		}
		switch {
		case dirs[i].Err != nil || running == 0:
			return dirs[i].failure()
		case time.Since(progressed) > stallLimit:
			return fmt.Errorf("broker %d has copied nothing for %v; read its log, and check the free space of %s", m.broker, stallLimit, command.Text(m.to))
		}
		select {
		case <-ctx.Done():
		case <-time.After(delay):
		}
	}
}

// update marks the moves whose replicas have arrived, and returns the number of the others.
func update(moves []Moved, target []Replica) (running int) {
	arrived := map[int32]bool{}
	for _, r := range target {
		arrived[r.Partition] = !r.Future
	}
	for i := range moves {
		if x := &moves[i]; x.Result == "moving" && arrived[x.Partition] {
			x.Result = "moved"
		} else if x.Result == "moving" {
			running++
		}
	}
	return running
}

func printMoved(t io.Writer, moves []Moved) {
	fmt.Fprintln(t, "TOPIC\tPARTITION\tSIZE\tFROM\tTO\tRESULT")
	for _, x := range moves {
		fmt.Fprintf(t, "%s\t%d\t%s\t%s\t%s\t%s\n", command.Text(x.Topic), x.Partition, command.Bytes(x.Bytes), command.Text(x.From), command.Text(x.To), x.Result)
	}
}
