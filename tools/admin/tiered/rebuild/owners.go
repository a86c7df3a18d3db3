package rebuild

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/storage/remote"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/tiered"
)

const (
	// recent allows for clocks that differ. A cluster that has written nothing for so long is not watched.
	recent = 15 * time.Minute
	// minWatch and maxWatch bound the time for which the store is watched.
	minWatch, maxWatch = 3 * time.Second, 30 * time.Second
)

// checkOwners returns an error if another cluster is seen to run: it renews its remote.Mark, or adds segments to the topics.
// Apache Kafka writes no mark.
func (r *restorer) checkOwners(ctx context.Context, store *remote.Storage, notice func(string)) error {
	const fix = "stop that cluster, restore from a copy of the store, or add --take-over"
	topics := slices.DeleteFunc(r.with(Possible), func(t *Topic) bool { return t.exists })
	if len(topics) == 0 {
		return nil
	}
	before, err := store.Marks(ctx)
	if err != nil {
		return fmt.Errorf("%s: %w", store, err)
	}
	if r.metadata != nil {
		delete(before, r.metadata.Owner())
	}
	topics = slices.DeleteFunc(topics, func(t *Topic) bool { return time.Since(t.LastCopy) > recent })
	watch := watchTime(before, len(topics) > 0)
	if watch == 0 {
		return nil
	}
	notice(fmt.Sprintf("Another cluster has used the store recently. Watching for %v whether it still runs.", watch))
	for end := time.Now().Add(watch); time.Now().Before(end); {
		if !sleep.For(ctx, 200*time.Millisecond) {
			return fmt.Errorf("%s: %w", store, ctx.Err())
		}
		for owner, was := range before {
			if is, err := store.ReadMark(ctx, owner); err != nil {
				return fmt.Errorf("%s: %w", store, err)
			} else if is != was && is.PeriodMs > 0 {
				return fmt.Errorf("broker %d of the cluster %q runs and uses this store: %s", is.Broker, owner, fix)
			}
		}
	}
	for _, t := range topics {
		if grown, err := t.hasGrown(ctx, store); err != nil {
			return fmt.Errorf("%s: %w", store, err)
		} else if grown {
			return fmt.Errorf("another cluster still copies segments of the topic %s: %s", t.Topic, fix)
		}
	}
	return nil
}

// checkSameStore returns an error if a broker names another store. The brokers would take over the topics in that one, which checkOwners does
// not watch. It may be the original, of a cluster that runs, while the command has read a copy.
func checkSameStore(ctx context.Context, cl *kgo.Client, store *remote.Storage) error {
	cluster, err := admin.Brokers(ctx, cl)
	if err != nil {
		return err
	}
	for _, b := range cluster.Brokers {
		used, err := tiered.StoreOf(ctx, cl.Broker(int(b.NodeID)))
		if err != nil && !errors.As(err, new(*kerr.Error)) { // checkBrokers has reported a refusal, unless all topics exist
			return fmt.Errorf("broker %d: %w", b.NodeID, err)
		}
		if used.Store != "" && used.Store != store.String() {
			return fmt.Errorf("broker %d uses %s, and not %s: give the brokers and --store the same store, or add --same-store if these are two names of one", b.NodeID, used.Store, store)
		}
	}
	return nil
}

// watchTime returns the time within which a cluster that runs would change the store; 0 if all have ended.
func watchTime(marks map[string]remote.Mark, recentCopies bool) (watch time.Duration) {
	if len(marks) == 0 && recentCopies {
		return minWatch
	}
	for _, m := range marks {
		if m.PeriodMs > 0 && time.Since(time.UnixMilli(m.TimeMs)) < recent {
			watch = max(watch, minWatch+2*time.Duration(m.PeriodMs)*time.Millisecond) // a broker replaces another one after two periods
		}
	}
	return min(watch, maxWatch)
}

// hasGrown reports whether the store has got a segment since the plan was made.
func (t *Topic) hasGrown(ctx context.Context, store *remote.Storage) (grown bool, _ error) {
	for _, p := range t.Partitions {
		var later []remote.Stored
		err := store.Stored(ctx, p.id, func(o remote.Stored) error {
			if o.Complete && int64(o.Start) >= p.End {
				later = append(later, o)
			}
			return nil
		})
		if err != nil {
			return false, err
		}
		segments, errs := store.Describe(ctx, p.id, later)
		for i, s := range segments {
			grown = grown || errs[i] == nil && s.EventTime > t.LastCopy.UnixMilli()
		}
	}
	return grown, nil
}
