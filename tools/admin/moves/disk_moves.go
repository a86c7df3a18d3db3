package moves

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/controller/balance"
	"github.com/gregorbroker/gregor/tools/admin"
)

// diskCopy is a move between the disks of a broker that has started.
type diskCopy struct {
	balance.DiskMove
	nearest  int64     // the fewest bytes that were ever left to copy
	advanced time.Time // when nearest last changed
}

// asMove describes a move between disks for the tables of moves.
func asMove(m balance.DiskMove) balance.Move {
	return balance.Move{Topic: m.Topic, Partition: m.Partition, From: []int32{m.Broker}, To: []int32{m.Broker}, Bytes: m.Bytes,
		Reason: fmt.Sprintf("to %s, because %s", m.To, m.Reason)}
}

func diskEntry(kind string, m balance.DiskMove, message string) Entry {
	e := MoveEntry(kind, asMove(m), message)
	e.FromDir, e.ToDir = m.From, m.To
	return e
}

func (s *Session) alterDirs(ctx context.Context, moves []balance.DiskMove, retry time.Duration) error {
	requests := balance.AlterRequests(moves)
	return s.Retry(ctx, retry, func() error {
		_, err := EachBroker(s, slices.Sorted(maps.Keys(requests)), func(id int32, broker kmsg.Requestor) (any, error) {
			return nil, balance.AlterError(broker.Request(ctx, requests[id]))
		})
		return err
	})
}

// CancelDiskMove cancels a running move between disks.
func (s *Session) CancelDiskMove(ctx context.Context, m balance.DiskMove) error {
	return s.alterDirs(ctx, []balance.DiskMove{m.Reversed()}, 0)
}

// adoptDiskMoves lets a balance watch the moves of a command that was killed. Their brokers still have its rate.
func (r *run) adoptDiskMoves(ctx context.Context, v *Survey) error {
	moving := slices.DeleteFunc(slices.Clone(v.Live), func(id int32) bool { return !r.job.isBalance() || len(v.Disks[id].Moves(id)) == 0 })
	marked, err := r.throttler.Brokers(ctx, moving, DiskRate)
	for _, id := range marked {
		for _, m := range v.Disks[id].Moves(id) {
			r.copying = append(r.copying, &diskCopy{m, m.Bytes, time.Now()})
		}
	}
	return err
}

// throttleDisks gives the command's rate to the brokers of the running moves, and of those in `start`.
func (r *run) throttleDisks(ctx context.Context, start []balance.DiskMove) error {
	brokers := map[int32]bool{}
	for _, m := range start {
		brokers[m.Broker] = true
	}
	for _, c := range r.copying {
		brokers[c.Broker] = true
	}
	ids := slices.Sorted(maps.Keys(brokers))
	if err := r.s.Retry(ctx, longRetry, func() error {
		if err := r.throttler.setRates(r.cleanUp, ids, r.Rate, DiskRate); err != nil || r.Rate == 0 {
			return err
		}
		// Unlike a reassignment, the request for a move can overtake the metadata.
		rates, err := r.s.ReadRates(ctx, ids)
		if err == nil && slices.ContainsFunc(ids, func(id int32) bool { return rates[id][DiskRate] == "" }) {
			err = errors.New("a broker does not apply its rate; run 'gregor doctor'")
		}
		return err
	}); err != nil {
		return fmt.Errorf("set the throttles: %w", err)
	}
	r.checked = time.Now()
	return nil
}

// runDiskMoves runs moves until all have ended. They come before those between brokers, which a full disk may hold up.
func (r *run) runDiskMoves(ctx context.Context, v *Survey, waiting []balance.DiskMove) error {
	defer r.out.EndProgress()
	if err := r.adoptDiskMoves(ctx, v); err != nil {
		return err
	}
	disks := map[int32]balance.LogDirs{}
	for _, c := range r.copying {
		disks[c.Broker] = v.Disks[c.Broker]
	}
	r.advanced, r.checked = time.Now(), time.Time{}
	for delay := minPoll; len(waiting)+len(r.copying) > 0; delay = min(2*delay, maxPoll) {
		var start []balance.DiskMove
		start, waiting = balance.NextDiskMoves(waiting, disks, r.PerBroker)
		if len(start) > 0 || time.Since(r.checked) > throttleCheck {
			if err := r.throttleDisks(ctx, start); err != nil {
				return err
			}
		}
		for _, m := range start {
			r.copying, r.advanced, delay = append(r.copying, &diskCopy{m, m.Bytes, time.Now()}), time.Now(), minPoll
		}
		// An abandoned request could reach the broker after the request that cancels its moves.
		err := errors.Join(r.s.alterDirs(r.cleanUp, start, BriefRetry), admin.Pause(ctx, delay))
		if err == nil {
			disks, err = r.watchDiskMoves(ctx, longRetry)
		}
		if err != nil {
			return err
		}
		if r.GiveUpAfter > 0 && time.Since(r.advanced) > r.GiveUpAfter {
			return fmt.Errorf("no move has made progress for %v; repeat the command to plan again", r.GiveUpAfter)
		}
		p := Progress{r.copied, r.copied}
		for _, c := range r.copying {
			p.Copied, p.Total = p.Copied+c.Bytes-c.nearest, p.Total+c.Bytes
		}
		for _, m := range waiting {
			p.Total += m.Bytes
		}
		r.out.Progress(r.finished, r.finished+len(r.copying)+len(waiting), p)
	}
	return nil
}

// watchDiskMoves removes the moves that have ended, and warns of those without progress.
func (r *run) watchDiskMoves(ctx context.Context, retry time.Duration) (disks map[int32]balance.LogDirs, err error) {
	brokers, keys := map[int32]bool{}, map[Key]bool{}
	for _, c := range r.copying {
		brokers[c.Broker], keys[Key(c.Key)] = true, true
	}
	err = r.s.Retry(ctx, retry, func() (err error) {
		disks, err = r.s.ReadDisks(ctx, slices.Sorted(maps.Keys(brokers)), SortedKeys(keys))
		return err
	})
	r.copying = slices.DeleteFunc(r.copying, func(c *diskCopy) bool {
		d, answered := disks[c.Broker]
		k, log := Key(c.Key), d.Logs[c.Key]
		switch left := max(0, log.Size-log.FutureSize); {
		case !answered:
			return false
		case log.Dir == c.To:
			r.finished, r.copied, r.advanced = r.finished+1, r.copied+c.Bytes, time.Now()
			r.out.Moved(diskEntry("disk-moved", c.DiskMove, fmt.Sprintf("%v is now in %s of broker %d", k, c.To, c.Broker)))
		case d.Failed && (log.Dir == "" || log.FutureDir == ""):
			err = fmt.Errorf("%v cannot move, because a disk of broker %d has failed; run 'gregor doctor'", k, c.Broker)
			return true
		case log.FutureDir != c.To:
			r.out.Say(diskEntry("skipped", c.DiskMove, fmt.Sprintf("%v is skipped: broker %d does not copy it to %s", k, c.Broker, c.To)))
		case d.HasNoRoom(c.To):
			err = fmt.Errorf("%s of broker %d has filled up; repeat the command to plan again", c.To, c.Broker)
		case left < c.nearest:
			c.nearest, c.advanced, r.advanced = left, time.Now(), time.Now()
		case time.Since(c.advanced) > r.warnAfter():
			r.out.Warn("%v makes no progress on broker %d: %s", k, c.Broker, balance.SlowDiskMoveFix)
		}
		return log.FutureDir != c.To
	})
	return disks, err
}

// cancelDiskMoves looks at the moves first, because the request that cancels a move would reverse one that has ended.
func (r *run) cancelDiskMoves() error {
	_, _ = r.watchDiskMoves(r.cleanUp, 0) // a broker that does not answer fails again below
	var back []balance.DiskMove
	for _, c := range r.copying {
		back = append(back, c.Reversed())
	}
	if err := r.s.alterDirs(r.cleanUp, back, BriefRetry); err != nil {
		return fmt.Errorf("moves between disks may go on; 'gregor cluster moves' shows them: %w", err)
	}
	for _, c := range r.copying {
		r.out.Say(diskEntry("cancelled", c.DiskMove, fmt.Sprintf("%v: the move is cancelled", Key(c.Key))))
	}
	return nil
}
