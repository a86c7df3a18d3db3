package balancer

import (
	"fmt"
	"maps"
	"slices"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/controller/balance"
	"github.com/gregorbroker/gregor/controller/decide"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/ids"
)

const (
	// movesPerBroker limits the copies that one broker sends or receives at a time.
	movesPerBroker = 3
	// maxMoves limits the moves of the whole cluster, so that a topic's list of throttled replicas fits into a setting.
	maxMoves = 300
	// planLifetime is the number of intervals after which the rest of a plan is dropped, because its sizes are out of date.
	planLifetime = 30
)

// settings are the keys gregor.balance.auto.*. Times are in ms.
type settings struct {
	enabled             bool
	interval, deadAfter int64
	rate                int64
}

// absence is the time since which one process of a broker has been down.
type absence struct{ epoch, since int64 }

// core decides what the balancer does during one term of the active controller. It is pure, except that it logs.
type core struct {
	log       *zap.Logger
	absent    map[ids.NodeID]absence
	states    map[ids.NodeID]balance.State
	lacking   map[ids.NodeID]ids.TopicPartition // of the last survey
	full      map[ids.NodeID]bool               // the brokers whose disks were full at the last plan
	planDue   int64
	plannedAt int64
	waiting   []balance.Move
	bytes     map[ids.TopicPartition]int64 // of the running moves that this core has started
	progress  int64                        // when a move last began or ended
	obstacles int
	advice    []string // the obstacles and warnings that were logged last
	pause     string   // why no move starts; "" = moves start
	unread    string   // why the last plan was not made
	running   int
	gaps      map[copyKey]gap
	lookDue   int64 // when the sizes are read again while moves run
	disks     diskWork
}

func newCore(log *zap.Logger) *core {
	return &core{log: log, absent: map[ids.NodeID]absence{}, bytes: map[ids.TopicPartition]int64{}}
}

// turn returns the next step, and whether a plan is due. The step is nil if there is nothing to do.
func (c *core) turn(img *image.Image, s settings, now int64) (step *decide.BalancerStep, plan bool) {
	throttled, found := decide.BalancerThrottles(img)
	c.disks.throttled = decide.ThrottledDisks(img)
	if c.watchBrokers(img, s, now); !s.enabled || now > c.plannedAt+planLifetime*s.interval {
		c.waiting = nil
	}
	if !s.enabled {
		c.pause, c.unread, c.obstacles, c.disks.previous = "", "", 0, nil
		clear(c.absent) // nobody watches the brokers meanwhile
	}
	due := s.enabled && len(c.waiting) == 0 && now >= c.planDue
	if c.running = 0; !found && !due && len(c.waiting) == 0 {
		return nil, false
	}
	v := c.survey(img, throttled, now)
	c.running = v.own
	c.watchProgress(img, &v, s, now)
	step = &decide.BalancerStep{Throttled: throttled, Rate: s.rate, Cancel: v.hopeless, KeepRates: v.own < len(v.running)}
	for _, tp := range v.hopeless {
		c.log.Warn("Cancelling a move, because its new broker is dead", zap.Stringer("partition", tp))
	}
	if c.lacking = v.lacking; s.enabled && c.mayMove(&v) {
		step.Start = c.next(&v)
	}
	// Replicas may be missing because a disk is full. Only a plan finds that out, and fixes it.
	maybeFull := len(v.lacking) > 0 && !slices.ContainsFunc(slices.Collect(maps.Keys(v.lacking)), func(id ids.NodeID) bool {
		_, absent := c.absent[id]
		return absent
	})
	plan = due && len(v.hopeless) == 0 && (c.pause == "" || maybeFull)
	if !found && len(step.Start) == 0 {
		step = nil
	}
	return step, plan
}

// watchBrokers drops the plan when a broker comes or goes. The next one waits for an interval, because more brokers may follow.
func (c *core) watchBrokers(img *image.Image, s settings, now int64) {
	states := map[ids.NodeID]balance.State{}
	down := func(id ids.NodeID, epoch int64) {
		a, known := c.absent[id]
		if !known || a.epoch != epoch && epoch >= 0 {
			a = absence{epoch, now}
			c.absent[id] = a
		}
		if states[id] = balance.Away; s.deadAfter >= 0 && now-a.since >= s.deadAfter {
			states[id] = balance.Dead
		}
	}
	img.Cluster.EachBroker(func(b *image.Broker) bool {
		if !b.Active() {
			down(b.ID, b.Epoch)
			return true
		}
		delete(c.absent, b.ID)
		if states[b.ID] = balance.Serving; b.AllCordoned() {
			states[b.ID] = balance.Draining
		}
		return true
	})
	for id := range c.absent {
		if _, registered := states[id]; !registered {
			down(id, -1)
		}
	}
	if !maps.Equal(states, c.states) {
		c.states, c.waiting, c.full, c.planDue = states, nil, nil, now+s.interval
	}
}

// survey is what one pass over the partitions shows.
type survey struct {
	running  []balance.Move
	own      int                  // the number of running moves that the balancer has started
	hopeless []ids.TopicPartition // those of them that copy to a dead broker
	// lacking has a partition for each broker whose replicas are out of sync, unless the broker gives up all of them.
	lacking map[ids.NodeID]ids.TopicPartition
}

func (c *core) survey(img *image.Image, throttled []string, now int64) (v survey) {
	own := map[ids.TopicPartition]bool{}
	v.lacking = map[ids.NodeID]ids.TopicPartition{}
	for _, name := range throttled {
		for _, index := range decide.BalancerPartitions(img, name) {
			own[ids.TopicPartition{Topic: name, Partition: index}] = true
		}
	}
	dead := func(id ids.NodeID) bool { return c.states[id] == balance.Dead }
	img.Topics.Each(func(t *image.Topic) bool {
		for i, p := range t.Partitions {
			tp := ids.TopicPartition{Topic: t.Name, Partition: int32(i)}
			if len(p.ISR) < len(p.Replicas) {
				c.noteLacking(&v, tp, p, now)
			}
			if !p.Reassigning() {
				continue
			}
			m := decide.RunningMove(tp, p)
			if m.Bytes = 1 << 30; c.bytes[tp] > 0 { // a move of unknown size counts as a large one
				m.Bytes = c.bytes[tp]
			}
			if v.running = append(v.running, m); own[tp] {
				if v.own++; slices.ContainsFunc(p.Adding, dead) {
					v.hopeless = append(v.hopeless, tp)
				}
			}
		}
		return true
	})
	return v
}

func (c *core) noteLacking(v *survey, tp ids.TopicPartition, p *image.Partition, now int64) {
	for _, id := range p.Replicas {
		state, known := c.states[id]
		if _, absent := c.absent[id]; !known && !absent { // it is not registered; watchBrokers counts its time from now
			c.absent[id] = absence{-1, now}
		}
		replaced := state == balance.Dead || state == balance.Draining
		if !replaced && !slices.Contains(p.ISR, id) && !slices.Contains(p.Adding, id) {
			v.lacking[id] = tp
		}
	}
}

// lackingReplica names a missing replica that has nothing to do with the balancer's work, or returns "".
func (c *core) lackingReplica() string {
	for _, id := range slices.Sorted(maps.Keys(c.lacking)) {
		if !c.full[id] {
			return fmt.Sprintf("%v is missing its replica on broker %d", c.lacking[id], id)
		}
	}
	return ""
}

// mayMove reports whether moves may start, and logs when that changes.
func (c *core) mayMove(v *survey) bool {
	reason := c.lackingReplica()
	if reason == "" && v.own < len(v.running) && !slices.Contains(slices.Collect(maps.Values(c.states)), balance.Dead) {
		reason = "reassignments that the balancer did not start are running"
	}
	switch {
	case reason != "" && c.pause == "":
		c.log.Info("Balancing pauses", zap.String("reason", reason))
	case reason == "" && c.pause != "":
		c.log.Info("Balancing resumes")
	}
	c.pause = reason
	return reason == ""
}

// next takes the moves that may start from those that wait.
func (c *core) next(v *survey) (start []balance.Move) {
	start, c.waiting = balance.Next(c.waiting, v.running, movesPerBroker)
	room := min(len(start), max(0, maxMoves-len(v.running)))
	c.waiting = slices.Concat(start[room:], c.waiting)
	return start[:room]
}

// started records the moves that the controller has accepted.
func (c *core) started(moves []balance.Move, now int64) {
	for _, m := range moves {
		tp := ids.TopicPartition{Topic: m.Topic, Partition: m.Partition}
		c.bytes[tp], c.progress = max(1, m.Bytes), now
		c.log.Info("Moving a partition", zap.Stringer("partition", tp), zap.Int32s("from", m.From), zap.Int32s("to", m.To),
			zap.Int64("bytes", m.Bytes), zap.String("reason", m.Reason))
	}
}

// watchProgress logs the end of the work, and warns if no move ends although there was time to copy everything several times.
func (c *core) watchProgress(img *image.Image, v *survey, s settings, now int64) {
	still, bytes := map[ids.TopicPartition]int64{}, int64(0)
	for _, m := range v.running {
		if tp := (ids.TopicPartition{Topic: m.Topic, Partition: m.Partition}); c.bytes[tp] > 0 {
			still[tp] = c.bytes[tp]
		}
		bytes += m.Bytes
	}
	if len(still) < len(c.bytes) || v.own == 0 || c.progress == 0 {
		c.progress = now
	}
	if len(c.bytes) > 0 && len(still)+len(c.waiting) == 0 {
		c.log.Info("The balancer's reassignments have ended")
	}
	if c.bytes = still; now-c.progress > 10*s.interval+3*bytes/s.rate*1000 {
		c.progress = now
		c.log.Warn("No reassignment is finishing; "+c.whySlow(img, v.running, s), zap.Int("running", v.own))
	}
}

// whySlow returns the likely cause of moves that do not end, with its fix.
func (c *core) whySlow(img *image.Image, running []balance.Move, s settings) string {
	for _, m := range running {
		for _, id := range m.To {
			if _, down := c.absent[ids.NodeID(id)]; down && !slices.Contains(m.From, id) {
				return fmt.Sprintf("broker %d is down: start it, or run 'gregor cluster drain %[1]d --execute'", id)
			}
		}
	}
	for _, id := range balance.ThrottlesOf(running).Brokers {
		switch key, value := decide.LowerRate(img, id, s.rate); {
		case balance.Commands.OwnsRate(value):
			return fmt.Sprintf("broker %d has %s=%s, set by a command: "+
				"raise it with 'gregor cluster moves --throttle RATE'", id, key, value)
		case value != "":
			return fmt.Sprintf("broker %d has %s=%s, which the balancer does not change: raise or remove it", id, key, value)
		}
	}
	return "if producers write faster than the moves may copy, raise gregor.balance.auto.rate"
}
