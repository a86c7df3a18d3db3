package moves

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorbroker/gregor/controller/balance"
	"github.com/gregorbroker/gregor/tools/admin"
)

const (
	// minPoll and maxPoll bound the time between two looks at the moves. Small partitions move within milliseconds.
	minPoll, maxPoll = 20 * time.Millisecond, time.Second
	// throttleAhead is the number of waiting moves that are throttled in advance. A configuration holds only 32,767 bytes.
	throttleAhead = 256
	// throttleCheck is the time after which the throttles are checked: a broker may have returned, or another command removed them.
	throttleCheck = 10 * time.Second
)

// run executes the plans of one command.
type run struct {
	*Options
	job       *Job
	s         *Session
	out       Observer
	throttler *Throttler
	cleanUp   context.Context // outlasts a signal; see Guard

	waiting   []balance.Move
	running   []*active
	copying   []*diskCopy
	throttled map[Key]bool
	checked   time.Time // when the throttles were last set
	measured  time.Time // when the sizes were last read
	advanced  time.Time // when a move last began, ended or made progress
	failures  []error

	moved    map[Key]bool
	finished int   // the number of moves; a later plan may move a partition again
	copied   int64 // the planned bytes of the moves that have finished
}

// runPlan runs moves until all have ended. v is the survey that they were planned with.
func (r *run) runPlan(ctx context.Context, v *Survey, moves []balance.Move) error {
	r.waiting, r.throttled, r.advanced = moves, nil, time.Now()
	defer r.out.EndProgress()
	for delay := minPoll; len(r.waiting)+len(r.running) > 0; delay = min(2*delay, maxPoll) {
		began, left := time.Now(), len(r.waiting)+len(r.running)
		if err := r.startNext(ctx, v); err != nil {
			return errors.Join(append(r.failures, err)...)
		}
		// On a large cluster the requests are expensive, so the pause is at least as long as they took.
		if err := admin.Pause(ctx, max(delay, min(time.Since(began), maxPoll))); err != nil {
			return err
		}
		if err := r.watch(ctx); err != nil {
			return errors.Join(append(r.failures, err)...)
		}
		if len(r.waiting)+len(r.running) < left {
			delay, r.advanced = minPoll/2, time.Now()
		}
		if r.GiveUpAfter > 0 && time.Since(r.advanced) > r.GiveUpAfter {
			return errors.Join(append(r.failures, fmt.Errorf("no move has made progress for %v; repeat the command to plan again", r.GiveUpAfter))...)
		}
	}
	return errors.Join(r.failures...)
}

// own returns the running moves, without those of others.
func (r *run) own() (moves []balance.Move) {
	for _, a := range r.running {
		if a.ByCommand {
			moves = append(moves, a.Move)
		}
	}
	return moves
}

// startNext starts the moves that have room on their brokers.
func (r *run) startNext(ctx context.Context, v *Survey) error {
	var start []balance.Move
	start, r.waiting = balance.Next(r.waiting, r.own(), r.PerBroker)
	if err := r.throttle(ctx, start); err != nil || len(start) == 0 {
		return err
	}
	keys := make([]Key, len(start))
	for i, m := range start {
		keys[i] = keyOf(m)
	}
	now, err := r.read(ctx, keys)
	if err != nil {
		return err
	}
	targets, disks := map[Key][]int32{}, r.readTargets(ctx, start, keys, now)
	var places []balance.DiskMove
	for _, m := range start {
		k := keyOf(m)
		if reason := whyOutdated(m, v.Partitions[k].TopicID, now, disks); reason != "" {
			r.skip(m, reason)
			continue
		}
		a := newActive(Running{Move: m, Ordered: true, ByCommand: true}, v.Partitions[k].TopicID)
		targets[k], places = m.To, append(places, m.Places...)
		r.running = append(r.running, a) // before the request, which may have an effect although it fails
	}
	if err := r.s.alterDirs(ctx, places, BriefRetry); err != nil && ctx.Err() == nil {
		r.out.Warn("a broker chooses the disks for its new replicas by itself: %v", err)
	}
	var refused map[Key]error
	if err := r.s.Retry(ctx, longRetry, func() (err error) {
		// An abandoned request could reach the controller after the request that cancels its moves.
		// The controller guards the number of replicas, because a broker may show those of a move that has ended.
		refused, err = Reassign(r.cleanUp, r.s, targets, r.job.Topic == "")
		return err
	}); err != nil {
		return fmt.Errorf("start the moves: %w", err)
	}
	r.running = slices.DeleteFunc(r.running, func(a *active) bool {
		err := refused[keyOf(a.Move)]
		if errors.Is(err, kerr.UnknownTopicOrPartition) {
			r.skip(a.Move, topicDeleted)
		} else if errors.Is(err, kerr.InvalidReplicationFactor) {
			r.skip(a.Move, replicasChanged)
		} else if err != nil {
			r.failures = append(r.failures, fmt.Errorf("move %v: %w", keyOf(a.Move), err))
		}
		return err != nil
	})
	return nil
}

// readTargets asks the brokers that get copies whether they were cordoned since the plan. The controller does not refuse such a move.
func (r *run) readTargets(ctx context.Context, start []balance.Move, keys []Key, now *State) map[int32]balance.LogDirs {
	var brokers []int32
	for _, m := range start {
		for _, id := range Without(m.To, m.From) {
			if now.IsLive(id) && !slices.Contains(brokers, id) {
				brokers = append(brokers, id)
			}
		}
	}
	disks, _ := r.s.ReadDisks(ctx, brokers, keys[:1]) // a broker that does not answer shows as a move without progress
	return disks
}

const (
	topicDeleted    = "the topic was deleted"
	replicasChanged = "something else has changed its replicas"
)

// whyOutdated returns why a planned move must not start; "" if it may.
func whyOutdated(m balance.Move, topicID [16]byte, now *State, disks map[int32]balance.LogDirs) string {
	p, exists := now.Partitions[keyOf(m)]
	if !exists || p.TopicID != topicID {
		return topicDeleted
	}
	if _, moving := now.Moving[keyOf(m)]; moving || !slices.Equal(p.Replicas, m.From) {
		return replicasChanged
	}
	for _, id := range Without(m.To, m.From) {
		if !now.IsLive(id) {
			return fmt.Sprintf("broker %d is down", id)
		}
		if disks[id].AllCordoned() {
			return fmt.Sprintf("broker %d is cordoned", id)
		}
	}
	return ""
}

func (r *run) skip(m balance.Move, reason string) {
	r.out.Say(MoveEntry("skipped", m, fmt.Sprintf("%v is skipped: %s", keyOf(m), reason)))
}

func (r *run) read(ctx context.Context, keys []Key) (state *State, err error) {
	began := time.Now()
	err = r.s.Retry(ctx, longRetry, func() (err error) {
		if state, err = readSome(ctx, r.s, keys); err != nil && time.Since(began) > BriefRetry && ctx.Err() == nil {
			r.out.Warn("the cluster does not answer; trying again for %v", longRetry)
		}
		return err
	})
	return state, err
}

// throttle makes sure that the running moves and those in `start` are throttled.
func (r *run) throttle(ctx context.Context, start []balance.Move) error {
	copies := func(m balance.Move) bool { return len(Without(m.To, m.From)) > 0 }
	needed := slices.DeleteFunc(slices.Concat(r.own(), start), func(m balance.Move) bool { return !copies(m) })
	if len(needed) == 0 || time.Since(r.checked) < throttleCheck && !slices.ContainsFunc(needed, func(m balance.Move) bool { return !r.throttled[keyOf(m)] }) {
		return nil
	}
	for limit, i := len(needed)+throttleAhead, 0; i < len(r.waiting) && len(needed) < limit; i++ {
		if copies(r.waiting[i]) {
			needed = append(needed, r.waiting[i])
		}
	}
	r.throttled, r.checked = map[Key]bool{}, time.Now()
	for _, m := range needed {
		r.throttled[keyOf(m)] = true
	}
	if err := r.s.Retry(ctx, longRetry, func() error { return r.throttler.set(r.cleanUp, needed, r.Rate) }); err != nil {
		return fmt.Errorf("set the throttles: %w", err)
	}
	return nil
}

// cancelRunning cancels the moves that have not finished, so that none goes on without a throttle.
func (r *run) cancelRunning() error {
	var own []Running
	for _, a := range r.running {
		if a.ByCommand {
			own = append(own, a.Running)
		}
	}
	_, err := r.cancel(own)
	return err
}

func (r *run) cancel(list []Running) ([]Running, error) {
	cancelled, err := r.s.Cancel(r.cleanUp, list, r.out.Warn)
	for _, m := range cancelled {
		r.out.Say(MoveEntry("cancelled", m.Move, fmt.Sprintf("%v: the move is cancelled", m.Key())))
	}
	return cancelled, err
}

// cancelFirst cancels the moves that are in the way of a plan. It waits until the metadata shows that, because a replica
// that a move was adding would otherwise count as a lasting one.
func (r *run) cancelFirst(ctx context.Context, list []Running) error {
	cancelled, err := r.cancel(list)
	if err != nil || len(cancelled) == 0 {
		return err
	}
	var keys []Key
	for _, m := range cancelled {
		keys = append(keys, m.Key())
	}
	return r.s.Retry(ctx, metadataLag, func() error {
		now, err := readSome(ctx, r.s, keys)
		if err != nil {
			return err
		}
		for _, m := range cancelled {
			_, moving := now.Moving[m.Key()]
			if p, exists := now.Partitions[m.Key()]; exists && !moving && !slices.Equal(p.Replicas, m.From) {
				return fmt.Errorf("%v has other replicas than before its cancelled move; repeat the command to plan again", m.Key())
			}
		}
		return nil
	})
}
