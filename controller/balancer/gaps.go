package balancer

import (
	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/controller/balance"
	"github.com/gregorbroker/gregor/controller/decide"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// gapIntervalMs is the time between two comparisons of a move's sizes. It is much longer than the pauses of a throttle.
const gapIntervalMs = 30_000

// copyKey names a replica that a move is adding.
type copyKey struct {
	balance.Key
	broker ids.NodeID
}

// gap is the number of bytes that were left to copy at some time.
type gap struct {
	bytes, at int64
	reported  bool
}

// mustLook reports whether the sizes of the running moves must be read, although no plan is due.
func (c *core) mustLook(now int64) bool {
	if c.running == 0 && !c.disks.busy() || now < c.lookDue {
		return false
	}
	c.lookDue = now + gapIntervalMs
	return true
}

// watchGaps warns once of each of the balancer's moves that has more left to copy than before.
func (c *core) watchGaps(img *image.Image, dirs logDirs, s settings, now int64) {
	gaps := map[copyKey]gap{}
	topics, _ := decide.BalancerThrottles(img)
	for _, name := range topics {
		for _, index := range decide.BalancerPartitions(img, name) {
			tp := ids.TopicPartition{Topic: name, Partition: index}
			p := img.Topics.Partition(tp)
			if p == nil || !p.HasLeader() {
				continue
			}
			for _, id := range p.Adding {
				k := copyKey{balance.Key(tp), id}
				g, known := c.gaps[k]
				bytes := dirs[int32(p.Leader)].Logs[k.Key].Size - dirs[int32(id)].Logs[k.Key].Size
				if !known || now-g.at >= gapIntervalMs {
					grows := known && bytes > max(g.bytes, 1<<20) // one fetch makes up for less
					if grows && !g.reported {
						c.log.Warn("A reassignment copies more slowly than producers write; "+
							c.whySlow(img, []balance.Move{decide.RunningMove(tp, p)}, s),
							zap.Stringer("partition", tp), zap.Int64("bytes_left", bytes))
					}
					g = gap{bytes, now, g.reported || grows}
				}
				gaps[k] = g
			}
		}
	}
	c.gaps, c.lookDue = gaps, now+gapIntervalMs
}
