package consume

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/cli"
	"github.com/gregorbroker/gregor/tools/cli/command"
)

// followAsMember joins a consumer group, and commits records after it has printed them. It returns nil after a signal.
func (f *flags) followAsMember(ctx context.Context, topics []string, from position, print *printer) error {
	located, err := f.locate(ctx, topics, from)
	if err != nil || ctx.Err() != nil {
		return err
	}
	var blocksRebalance atomic.Bool
	options := []kgo.Opt{kgo.ConsumerGroup(f.group), kgo.ConsumeTopics(topics...), kgo.ConsumeResetOffset(from.offset()),
		kgo.Balancers(kgo.CooperativeStickyBalancer(), kgo.RangeBalancer()), kgo.DisableAutoCommit(), kgo.BlockRebalanceOnPoll(),
		kgo.OnPartitionsCallbackBlocked(func(context.Context, *kgo.Client) { blocksRebalance.Store(true) }),
		kgo.KeepControlRecords(), // their offsets are committed too, so that the lag becomes 0
		kgo.FetchMaxWait(fetchWait), kgo.AdjustFetchOffsetsFn(func(_ context.Context, assigned map[string]map[int32]kgo.Offset) (map[string]map[int32]kgo.Offset, error) {
			for p, offset := range located {
				if o, ok := assigned[p.topic][p.id]; ok && o.EpochOffset().Offset < 0 { // no member has committed since
					assigned[p.topic][p.id] = kgo.NewOffset().At(offset)
				}
			}
			return assigned, nil
		})}
	if f.committed {
		options = append(options, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	}
	cl, err := f.Open(options...)
	if err != nil {
		return err
	}
	defer cl.CloseAllowingRebalance()
	defer cli.WatchLeaders(ctx, cl, topics, nil)()
	for ; !print.isFull(); cl.AllowRebalance() {
		blocksRebalance.Store(false)
		fetches := cl.PollFetches(ctx)
		records := fetches.Records()
		data := slices.DeleteFunc(slices.Clone(records), func(r *kgo.Record) bool { return r.Attrs.IsControl() })
		committed := 0
		print.out.WhileWaiting = func(printed int) bool {
			if f.commitRecords(ctx, cl, data[committed:printed]) == nil { // otherwise the last commit reports the error
				committed = printed
			}
			return !blocksRebalance.Load() // a slow reader must not delay the other members
		}
		printed, err := print.printConsumed(ctx, data)
		if printed < len(data) {
			records = data[:printed]
		}
		if errors.Is(err, context.Canceled) {
			err = nil
		}
		if err = errors.Join(err, f.commitRecords(ctx, cl, records)); err != nil || ctx.Err() != nil {
			return err
		}
		if err := f.memberErrors(fetches); err != nil {
			return f.Error(err)
		}
	}
	return nil
}

// locate checks the topics, and returns the first offset of each partition for which the group has none. kgo would
// move an offset into the log without a word, and count offsets instead of records. It resolves the other positions itself.
func (f *flags) locate(ctx context.Context, topics []string, from position) (map[partition]int64, error) {
	located := map[partition]int64{}
	return located, f.Run(func(cl *kgo.Client) error {
		if err := checkTopics(ctx, cl, topics); err != nil || from.kind != atOffset && from.kind != beforeEnd {
			return err
		}
		if _, err := admin.Coordinator(ctx, cl, f.group); err != nil {
			return err
		}
		g := &groupOffsets{name: f.group}
		if err := g.fetch(ctx, kadm.NewClient(cl)); err != nil {
			return err
		}
		r := reader{flags: f, cl: cl, topics: topics, start: from, offsets: g, located: located}
		return r.run(ctx)
	})
}

func (f *flags) commitRecords(ctx context.Context, cl *kgo.Client, records []*kgo.Record) error {
	if len(records) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), f.timeout)
	defer cancel()
	err := notCommitted(f.group, cl.CommitRecords(ctx, records...))
	if isRebalance(err) {
		command.Notice("%v", err)
		return nil
	}
	return err
}

// isRebalance reports whether the member has lost its partitions, and joins again by itself.
func isRebalance(err error) bool {
	return errors.Is(err, kerr.RebalanceInProgress) || errors.Is(err, kerr.IllegalGeneration) || errors.Is(err, kerr.UnknownMemberID)
}

// memberErrors returns the errors of a poll that the client does not overcome, and prints the others.
func (f *flags) memberErrors(fetches kgo.Fetches) error {
	var errs []error
	for _, e := range fetches.Errors() {
		err := fmt.Errorf("group %s: %w", f.group, e.Err)
		if e.Topic != "" {
			err = fmt.Errorf("%v: %w", partition{e.Topic, e.Partition}, e.Err)
		}
		if isRebalance(err) || e.Topic == "" && logread.IsTemporary(err) || errors.As(err, new(*kgo.ErrDataLoss)) {
			command.Notice("still trying: %v", err)
		} else {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}
