package moves

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/controller/balance"
	"github.com/gregorbroker/gregor/tools/admin"
)

// cleanUpRetry limits the retries of each step with which a command ends. The controller fences a dead broker within this time.
const cleanUpRetry = 20 * time.Second

// owner marks the throttles of the commands. One that was killed leaves them behind, and the next may run on another machine.
var owner = balance.Commands

// markedRate returns the value for a rate; "" for 0, which means no limit.
func markedRate(rate Rate) string {
	if rate == 0 {
		return ""
	}
	return owner.Rate(int64(rate))
}

// entryKey returns the partition of an entry such as 0:3 in a list of throttled replicas.
func entryKey(topic, entry string) Key {
	index, _, _ := strings.Cut(entry, ":")
	n, _ := strconv.ParseInt(index, 10, 32) // the controller has validated the list
	return Key{topic, int32(n)}
}

// Throttler sets and removes the marked throttles.
type Throttler struct {
	s    *Session
	warn func(format string, args ...any)
	// written and rated are what this process has set. A broker may answer DescribeConfigs before it knows these changes.
	written map[string]Settings
	rated   map[int32][]string // the keys
}

// NewThrottler returns a Throttler that reports with warn() what it leaves unchanged.
func NewThrottler(s *Session, warn func(format string, args ...any)) *Throttler {
	return &Throttler{s: s, warn: warn, written: map[string]Settings{}, rated: map[int32][]string{}}
}

// set throttles the replicas of some moves, and no longer those of earlier calls whose moves have ended.
func (t *Throttler) set(ctx context.Context, moves []balance.Move, rate Rate) error {
	want := balance.ThrottlesOf(moves)
	state, err := ReadTopics(ctx, t.s, []string{})
	if err != nil {
		return err
	}
	live := slices.DeleteFunc(slices.Clone(want.Brokers), func(id int32) bool { return !state.IsLive(id) })
	if err := t.setRates(ctx, live, rate, LeaderRate, FollowerRate); err != nil {
		return err
	}
	topics := slices.Concat(slices.Collect(maps.Keys(want.Leaders)), slices.Collect(maps.Keys(want.Followers)), slices.Collect(maps.Keys(t.written)))
	slices.Sort(topics)
	_, err = t.setLists(ctx, slices.Compact(topics), want)
	return err
}

// setLists replaces the marked entries of topics by those in `want`. It keeps the entries of partitions that are
// moving, and reports whether there are any.
func (t *Throttler) setLists(ctx context.Context, topics []string, want balance.Throttles) (inUse bool, err error) {
	moving, err := List(ctx, t.s, nil)
	if err != nil {
		return false, err
	}
	current, err := readConfigs(ctx, t.s, kmsg.ConfigResourceTypeTopic, topics, LeaderReplicas, FollowerReplicas)
	if err != nil {
		return false, err
	}
	changes, hasMoves := map[string]Settings{}, maps.Collect(admin.ByTopic(SortedKeys(moving)))
	for topic, values := range current {
		change := Settings{}
		for key, wanted := range map[string]string{LeaderReplicas: want.Leaders[topic], FollowerReplicas: want.Followers[topic]} {
			entries := slices.DeleteFunc(owner.Entries(values[key]), func(entry string) bool { return moving[entryKey(topic, entry)].Replicas == nil })
			inUse = inUse || len(entries) > 0 || values[key] == "*" && hasMoves[topic] != nil
			entries = slices.AppendSeq(entries, strings.FieldsFuncSeq(wanted, func(r rune) bool { return r == ',' }))
			list := owner.Replace(values[key], strings.Join(distinct(entries), ","))
			if last, wrote := t.written[topic][key]; list != values[key] || wrote && list != last {
				change[key] = list
			}
		}
		if len(change) > 0 {
			changes[topic] = change
		}
	}
	err = ChangeTopics(ctx, t.s, changes)
	for topic, change := range changes {
		if t.written[topic] == nil {
			t.written[topic] = Settings{}
		}
		for key, value := range change {
			if t.written[topic][key] = value; err != nil {
				t.written[topic][key] = "?" // differs from every list, so the next call writes again
			}
		}
	}
	return inUse, err
}

// distinct removes repeated entries and keeps the order, which is that of the replicas before their move.
func distinct(entries []string) []string {
	seen := map[string]bool{}
	return slices.DeleteFunc(entries, func(entry string) bool {
		repeated := seen[entry]
		seen[entry] = true
		return repeated
	})
}

// ReadRates returns the rates that are set for brokers, or for the whole cluster.
func (s *Session) ReadRates(ctx context.Context, brokers []int32) (map[int32]Settings, error) {
	return EachBroker(s, brokers, func(id int32, broker kmsg.Requestor) (Settings, error) {
		name := strconv.Itoa(int(id))
		found, err := readConfigs(ctx, broker, kmsg.ConfigResourceTypeBroker, []string{name}, LeaderRate, FollowerRate, DiskRate)
		return found[name], err
	})
}

// setRates sets the rates of brokers that have none. It replaces a marked rate only in the first call for a broker,
// because gregor cluster moves --throttle may change it later.
func (t *Throttler) setRates(ctx context.Context, brokers []int32, rate Rate, keys ...string) error {
	current, err := t.s.ReadRates(ctx, brokers)
	if err != nil {
		return err
	}
	changes := map[int32]Settings{}
	for _, id := range brokers {
		changes[id] = Settings{}
		for _, key := range keys {
			switch value := current[id][key]; {
			case balance.Controller.OwnsRate(value):
				t.warn("broker %d keeps the rate of the automatic balancer while that moves replicas", id)
			case value != "" && !owner.OwnsRate(value):
				t.warn("broker %d keeps its own %s=%s, which --throttle does not change", id, key, value)
			case value == "" && rate > 0, value != "" && !slices.Contains(t.rated[id], key):
				changes[id][key] = markedRate(rate)
			}
		}
	}
	changed, err := EachBroker(t.s, brokers, func(id int32, broker kmsg.Requestor) (any, error) {
		return nil, changeBroker(ctx, broker, id, changes[id])
	})
	for id := range changed {
		t.rated[id] = distinct(append(t.rated[id], keys...))
	}
	return err
}

// ChangeRates replaces the marked rates of brokers.
func (t *Throttler) ChangeRates(ctx context.Context, brokers []int32, rate Rate) (err error) {
	for _, keys := range [][]string{{LeaderRate, FollowerRate}, {DiskRate}} {
		marked, unread := t.Brokers(ctx, brokers, keys...)
		err = errors.Join(err, unread, t.setRates(ctx, marked, rate, keys...))
	}
	return err
}

// Brokers returns the brokers among `live` that have a marked rate for one of the keys.
func (t *Throttler) Brokers(ctx context.Context, live []int32, keys ...string) (marked []int32, err error) {
	current, err := t.s.ReadRates(ctx, live)
	for _, id := range live {
		if slices.ContainsFunc(keys, func(key string) bool { return owner.OwnsRate(current[id][key]) }) {
			marked = append(marked, id)
		}
	}
	return marked, err
}

// Clear removes the marked throttles, except those that running moves need.
func (t *Throttler) Clear(ctx context.Context) error {
	if err := t.s.Retry(ctx, cleanUpRetry, func() error { return t.clear(ctx) }); err != nil {
		return fmt.Errorf("throttles may be left; 'gregor cluster moves --clear-throttles' removes them: %w", err)
	}
	return nil
}

func (t *Throttler) clear(ctx context.Context) error {
	const stillThrottled = "moves still run, and keep their throttles; 'gregor cluster moves' shows them"
	state, err := ReadTopics(ctx, t.s, nil)
	if err != nil {
		return err
	}
	topics := slices.AppendSeq(TopicsOf(slices.Collect(maps.Keys(state.Partitions))), maps.Keys(state.Failed))
	inUse, err := t.setLists(ctx, topics, balance.Throttles{})
	if err != nil {
		return err
	}
	if inUse {
		t.warn(stillThrottled)
		return nil
	}
	for id := range t.rated {
		if !state.IsLive(id) {
			t.warn("broker %d is down, and keeps its rates; if it returns, remove them with 'gregor cluster moves --clear-throttles'", id)
		}
	}
	current, err := t.s.ReadRates(ctx, state.Live)
	if err != nil {
		return err
	}
	marked := slices.DeleteFunc(slices.Clone(state.Live), func(id int32) bool { return !owner.OwnsRate(current[id][DiskRate]) })
	disks, err := t.s.ReadDisks(ctx, marked, nil)
	if err != nil {
		return err
	}
	idle := slices.DeleteFunc(slices.Clone(state.Live), func(id int32) bool { return len(disks[id].Moves(id)) > 0 })
	if len(idle) < len(state.Live) {
		t.warn(stillThrottled)
	}
	_, err = EachBroker(t.s, idle, func(id int32, broker kmsg.Requestor) (any, error) {
		change := Settings{}
		for _, key := range []string{LeaderRate, FollowerRate, DiskRate} {
			if value := current[id][key]; owner.OwnsRate(value) || value == "" && slices.Contains(t.rated[id], key) {
				change[key] = ""
			}
		}
		return nil, changeBroker(ctx, broker, id, change)
	})
	return err
}
