package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/protocol/logread"
)

// finishCopies copies until the source no longer changes and the copies have all its records and offsets. It returns the log ends.
func (p *promotion) finishCopies(ctx context.Context, before *survey) (map[string][]int64, error) {
	ctx, stop := context.WithTimeout(ctx, p.Wait)
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	running.Go(func() { p.runLanes(ctx) })
	running.Go(func() { p.runUpkeep(ctx) })
	var last *stillState
	var reason error
	for ctx.Err() == nil {
		now, err := p.catchUp(ctx)
		switch {
		case isStop(err), isDenied(err):
			return nil, err
		case now != nil && p.Fence && !p.isFenced: // only now, so that a switch that must still wait stops no producer
			p.isFenced = true
			if err := p.fence(ctx, before); err != nil {
				return nil, fmt.Errorf("--fence: %w", err)
			}
			continue
		case err == nil && !now.equals(last):
			last, err = now, errors.New("the source still gets records or offsets; stop its clients")
		case err == nil && now.time.Sub(last.time) >= stillTime:
			if err = p.checkNoNewTopic(ctx, before); err == nil {
				err = p.applyLastRound(ctx, now)
			}
			if err == nil || isStop(err) || isDenied(err) {
				return now.ends, err
			}
		}
		if err != nil && (ctx.Err() == nil || reason == nil) {
			reason = err
		}
		sleep.For(ctx, gatherTime)
	}
	if errors.Is(ctx.Err(), context.Canceled) {
		return nil, errors.New("the switch was interrupted")
	}
	return nil, fmt.Errorf("no switch within %v: %w", p.Wait, cmp.Or(reason, ctx.Err()))
}

// stillTime is the time for which a source must not change before a switch.
const stillTime = time.Second

// stillState is a state of the source that the copies have reached.
type stillState struct {
	*round
	ends map[string][]int64
}

func (s *stillState) equals(other *stillState) bool {
	isSameOffsets := func(a, b offsets) bool { return maps.EqualFunc(a, b, isSamePlace) }
	return other != nil && maps.EqualFunc(s.ends, other.ends, slices.Equal) && maps.EqualFunc(s.groups, other.groups, isSameOffsets)
}

// catchUp takes a snapshot and waits for its records. It returns both a state and an error if only the producers still run.
func (p *promotion) catchUp(ctx context.Context) (*stillState, error) {
	r := p.readRound(kadm.RequireStable(ctx))
	if err := cmp.Or(r.unread, p.checkStopped(ctx, r)); err != nil {
		return nil, err
	}
	waiting, giveUp := context.WithCancel(ctx)
	defer giveUp()
	err := p.awaitRecords(waiting, r, func(hold error) {
		if isStop(hold) || isDenied(hold) {
			giveUp()
		}
	})
	if err != nil {
		return nil, err
	}
	now := &stillState{r, map[string][]int64{}}
	for name, t := range p.state.Load().copies {
		for i := 0; i < len(t.partitions) && t.isActive; i++ {
			at := t.partitions[i].read()
			now.ends[name] = append(now.ends[name], max(at.sourceEnd, at.copied))
			if at.sourceEnd != at.copied {
				err = fmt.Errorf("%s-%d still gets records on the source; stop its producers", name, i)
			}
		}
	}
	return now, err
}

// checkNoNewTopic fails if a client has created a chosen topic on the source during the wait.
func (p *promotion) checkNoNewTopic(ctx context.Context, before *survey) error {
	now, err := listSite(ctx, p.Source.Client, p.chosen)
	if err != nil {
		return fmt.Errorf("the source: %w", err)
	}
	for _, name := range now.names() {
		if before.source.topics[name] == nil {
			return stopf("the source has just got the topic %s; let 'gregor mirror run' copy it, or add --exclude", name)
		}
	}
	return nil
}

func (p *promotion) applyLastRound(ctx context.Context, now *stillState) error {
	if err := p.checkAllCommitted(ctx, now); err != nil {
		return err
	}
	if err := p.finishSchemas(ctx); err != nil {
		return err
	}
	if p.isFromKafka {
		skipFinishedJobs(now.groups, now.ends)
	}
	inUse, err := p.applyRound(ctx, now.round, groups{}, true)
	err = cmp.Or(errorOfGroupsInUse(inUse), err)
	if err == nil {
		_, err = p.copyGroupSettings(ctx, true)
	}
	if err == nil {
		err = p.checkQueues(ctx, now.groups, now.ends)
	}
	if err != nil || !p.isFenced {
		return err
	}
	if err := adoptOffsets(ctx, p.Source.Client, slices.Sorted(maps.Keys(now.ends))); err != nil {
		return fmt.Errorf("--fence: %w", err)
	}
	return nil
}

// checkAllCommitted finds records that no consumer sees yet, because a follower hangs. With acks=1 they are acknowledged.
func (p *promotion) checkAllCommitted(ctx context.Context, now *stillState) error {
	ends, err := listOffsets(ctx, p.Source.Client, p.sources(), logread.LogEnd)
	if err != nil {
		return fmt.Errorf("the source: %w", err)
	}
	for _, e := range listEnds(now.ends, ends, "") {
		if e.SourceEnd > e.End {
			return fmt.Errorf("%s-%d has records on the source that its followers do not have", e.Topic, e.Partition)
		}
	}
	return nil
}
