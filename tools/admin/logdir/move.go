package logdir

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/human"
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

// Move moves replicas of a topic to another log directory of their broker.
type Move struct {
	Topic, To  string
	Partitions []int32
	Broker     int32
	NoWait     bool
	DryRun     bool
	// ShowProgress is called when the wait begins. It returns a function for the bytes that were copied since its last call.
	ShowProgress func(total int64) (add func(bytes int64), end func())
}

// Run returns a result for each replica whose move the broker has accepted, and the errors of the others.
func (m *Move) Run(ctx context.Context, cl *kgo.Client) ([]Moved, error) {
	dirs, err := Describe(ctx, cl, []int32{m.Broker}, []string{m.Topic})
	if err != nil {
		return nil, err
	}
	if err := m.findTarget(dirs); err != nil {
		return nil, err
	}
	moves, all := m.plan(dirs)
	if len(moves) == 0 || m.DryRun {
		return moves, errors.Join(all...)
	}
	refusals, err := m.start(ctx, cl, moves)
	if err != nil {
		return nil, errors.Join(append(all, err)...)
	}
	moves = slices.DeleteFunc(moves, func(x Moved) bool {
		all = append(all, admin.PartitionError(x.partition(), refusals[x.partition()]))
		return refusals[x.partition()] != nil
	})
	if !m.NoWait {
		all = append(all, m.wait(ctx, cl, moves))
	}
	return moves, errors.Join(all...)
}

// findTarget replaces m.to by the broker's spelling of the directory.
func (m *Move) findTarget(dirs []Dir) error {
	var names []string
	for _, d := range dirs {
		names = append(names, human.Text(d.Path))
		if cleanLike(d.Path, d.Path) != cleanLike(d.Path, m.To) {
			continue
		}
		m.To = d.Path
		if d.Cordoned {
			return fmt.Errorf("broker %d: %s is cordoned; run 'gregor logdir uncordon' first", m.Broker, human.Text(d.Path))
		}
		return d.failure()
	}
	return fmt.Errorf("broker %d has no log directory %s; it has %s", m.Broker, human.Text(m.To), human.Join(names, ", "))
}

// plan leaves out partitions that the broker lacks, because it would remember the directory for a later replica.
func (m *Move) plan(dirs []Dir) (moves []Moved, failed []error) {
	present := map[int32]Moved{}
	for _, d := range dirs {
		for _, r := range d.Replicas {
			x := Moved{m.Broker, m.Topic, r.Partition, d.Path, m.To, r.Bytes, "moving"}
			if d.Path == m.To {
				x.Result = "unchanged"
			} else if m.DryRun {
				x.Result = "would be moved"
			}
			if !r.Future {
				present[r.Partition] = x
			}
		}
		if len(m.Partitions) == 0 { // a failed directory may have more replicas
			failed = append(failed, d.failure())
		}
	}
	wanted := slices.Compact(slices.Sorted(slices.Values(m.Partitions)))
	if len(wanted) == 0 {
		wanted = slices.Sorted(maps.Keys(present))
	}
	if len(wanted) == 0 {
		failed = append(failed, fmt.Errorf("broker %d has no replica of topic %s", m.Broker, human.Text(m.Topic)))
	}
	for _, p := range wanted {
		if x, ok := present[p]; ok {
			moves = append(moves, x)
		} else {
			failed = append(failed, fmt.Errorf("broker %d has no replica of %s-%d", m.Broker, human.Text(m.Topic), p))
		}
	}
	return moves, failed
}

func (x Moved) partition() ids.TopicPartition {
	return ids.TopicPartition{Topic: x.Topic, Partition: x.Partition}
}

// start returns the error of each partition. It also names the unchanged ones, which cancels their earlier moves.
func (m *Move) start(ctx context.Context, cl *kgo.Client, moves []Moved) (map[ids.TopicPartition]error, error) {
	dirs := map[ids.TopicPartition]string{}
	for _, x := range moves {
		dirs[x.partition()] = m.To
	}
	refusals, err := admin.AssignLogDirs(ctx, cl.Broker(int(m.Broker)), dirs)
	if err != nil {
		return nil, fmt.Errorf("broker %d: %w", m.Broker, err)
	}
	return refusals, nil
}

// wait updates the results of the moves until none is running.
func (m *Move) wait(ctx context.Context, cl *kgo.Client, moves []Moved) error {
	var total, shown int64
	asked := []ids.TopicPartition{}
	for _, x := range moves {
		total, asked = total+x.Bytes, append(asked, x.partition())
	}
	add, end := m.ShowProgress(total)
	defer end()
	progressed := time.Now()
	for delay := 10 * time.Millisecond; ; delay = min(2*delay, time.Second) {
		dirs, err := describeBroker(ctx, cl, m.Broker, asked, nil, extensions.StraysTag.Ask)
		i := slices.IndexFunc(dirs, func(d Dir) bool { return d.Path == m.To })
		if err != nil || i < 0 || ctx.Err() != nil {
			return fmt.Errorf("the moves may go on, and 'gregor logdir list --replicas' shows them: %w", cmp.Or(context.Cause(ctx), err, admin.ErrNoAnswer))
		}
		running := update(moves, dirs[i].Replicas)
		if dirs[i].Bytes != shown {
			add(min(dirs[i].Bytes, total) - min(shown, total))
			shown, progressed = dirs[i].Bytes, time.Now()
		}
		switch {
		case dirs[i].Err != nil || running == 0:
			return dirs[i].failure()
		case time.Since(progressed) > stallLimit:
			return fmt.Errorf("broker %d has copied nothing for %v; read its log, and check the free space of %s", m.Broker, stallLimit, human.Text(m.To))
		}
		sleep.For(ctx, delay) // if ctx ends, the next request has the error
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
