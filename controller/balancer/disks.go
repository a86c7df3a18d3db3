package balancer

import (
	"slices"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/controller/balance"
	"github.com/gregorbroker/gregor/protocol/ids"
)

const (
	// diskMovesPerBroker is higher than movesPerBroker, because these moves start only with a plan. A broker copies them in turn.
	diskMovesPerBroker = 10
	// freeingMs limits the time for which logs that have left a disk count as free space.
	freeingMs = 600_000
)

// diskWork is what the core keeps of the brokers' disks from one plan to the next.
type diskWork struct {
	previous  logDirs
	left      map[int32]int64 // when a log last left a directory of the broker
	moves     []*diskMove
	starting  []balance.DiskMove // they wait one turn, so that their brokers read the rate first
	throttled []int32            // the brokers that have the balancer's rate for their disks
}

func (w *diskWork) busy() bool { return len(w.moves)+len(w.throttled) > 0 }

// adopt finds the moves of an earlier controller by the rates of their brokers.
func (w *diskWork) adopt(dirs logDirs, now int64) {
	for _, id := range w.throttled {
		for _, m := range dirs[id].Moves(id) {
			if !slices.ContainsFunc(w.moves, func(o *diskMove) bool { return o.Broker == id && o.Key == m.Key && o.To == m.To }) {
				w.moves = append(w.moves, &diskMove{m, m.Bytes, now})
			}
		}
	}
}

// needRate returns the brokers that must have the balancer's rate. One that is down keeps it, because it resumes its moves.
func (w *diskWork) needRate(dirs logDirs) []int32 {
	brokers := slices.DeleteFunc(slices.Clone(w.throttled), func(id int32) bool { return len(dirs[id].Dirs) > 0 })
	for _, m := range w.moves {
		brokers = append(brokers, m.Broker)
	}
	return brokers
}

// diskMove is a running move of the balancer.
type diskMove struct {
	balance.DiskMove
	nearest, advanced int64 // the fewest bytes that were ever left to copy, and when
}

func (m *diskMove) fields() []zap.Field {
	return []zap.Field{zap.Stringer("partition", ids.TopicPartition(m.Key)), zap.Int32("broker", m.Broker), zap.String("from", m.From),
		zap.String("to", m.To), zap.Int64("bytes", m.Bytes), zap.String("reason", m.Reason)}
}

// watchDisks must see the answers before the plan. It returns the cancellations of moves whose new disk has filled up.
func (c *core) watchDisks(dirs logDirs, s settings, now int64) (cancel []balance.DiskMove) {
	left := map[int32]int64{}
	for id, d := range dirs {
		if left[id] = c.disks.left[id]; d.ExpectFreeSpace(c.disks.previous[id]) {
			left[id] = now
		} else if now-left[id] > freeingMs {
			d.ExpectFreeSpace(balance.LogDirs{})
		}
	}
	c.disks.previous, c.disks.left = dirs, left
	c.disks.adopt(dirs, now)
	c.disks.moves = slices.DeleteFunc(c.disks.moves, func(m *diskMove) bool {
		d, answered := dirs[m.Broker]
		switch log := d.Logs[m.Key]; {
		case log.FutureDir != m.To || log.Dir == "":
			return answered || c.states[ids.NodeID(m.Broker)] != balance.Away
		case d.HasNoRoom(m.To):
			c.log.Warn("Cancelling a move, because its new disk is full", m.fields()...)
			cancel = append(cancel, m.Reversed())
		case log.Size-log.FutureSize < m.nearest:
			m.nearest, m.advanced = log.Size-log.FutureSize, now
		case now-m.advanced > max(3*s.interval, 30_000):
			m.advanced = now
			c.log.Warn("A move between disks makes no progress; "+balance.SlowDiskMoveFix, m.fields()...)
		}
		return false
	})
	return cancel
}

// startDiskMoves drops the moves that must wait, because the next plan has them again.
func (c *core) startDiskMoves(planned []balance.DiskMove, dirs logDirs, now int64) []balance.DiskMove {
	start, _ := balance.NextDiskMoves(planned, dirs, diskMovesPerBroker)
	for _, m := range start {
		running := &diskMove{m, m.Bytes, now}
		c.disks.moves = append(c.disks.moves, running)
		c.log.Info("Moving a replica to another disk", running.fields()...)
	}
	return start
}
