package balance

import (
	"cmp"
	"math/rand/v2"
	"slices"
)

// Two brokers are uneven if their loads differ by more than startPercent of the mean. Then all are evened out to stopPercent. The gap
// keeps a growing cluster from moving replicas all the time.
const (
	startPercent = 10
	stopPercent  = 5
)

// sampleSize returns the number of a broker's partitions among which the best move is chosen. The limit keeps the time linear, and in a
// large cluster a single choice matters little.
func (pl *planner) sampleSize() int { return max(8, 500_000/(1000+len(pl.partitions))) }

// evenReplicas evens out the bytes of large partitions, or the number of small ones.
func (pl *planner) evenReplicas(class int) bool {
	l := pl.newLeveler(class, func(p *partition) []*broker { return p.on }, func(p *partition) int64 { return p.weight })
	l.allowed = func(p *partition, from, to *broker) bool {
		return !p.isOn(to) && p.keepsRacks(from, to) && pl.hasRoom(to, p, roomyPercent)
	}
	l.merit = func(p *partition, from, to *broker) float64 {
		merit := 4 * float64(one(!p.wasOn(from))+one(p.wasOn(to))) // changing a planned copy costs no bytes
		if p.spread != nil {
			here, there := p.spread[from.index], p.spread[to.index]
			merit += float64(here-there-1) / float64(here+there) // between -1 and 1: the topic gets less or more even
		}
		return merit
	}
	what := [classes]string{small: "replicas", large: "bytes"}[class]
	l.move = func(p *partition, from, to *broker) {
		p.because(evensReplicas, "broker %d has more %s than broker %d", from.ID, what, to.ID)
		p.move(from, to)
	}
	return l.run()
}

// evenLeaders evens out the number of partitions for which each broker is the preferred leader. That copies nothing.
func (pl *planner) evenLeaders(class int) bool {
	l := pl.newLeveler(class, func(p *partition) []*broker { return p.on[:min(1, len(p.on))] }, func(*partition) int64 { return 1 })
	l.allowed = func(p *partition, _, to *broker) bool { return p.isOn(to) }
	l.merit = func(p *partition, _, _ *broker) float64 { return float64(one(p.urgency != unmoved)) }
	l.move = func(p *partition, from, to *broker) {
		p.because(evensLeaders, "broker %d leads more partitions than broker %d", from.ID, to.ID)
		p.on[slices.Index(p.on, to)], p.on[0] = from, to
	}
	changed := l.run()
	for l.passOnLeaders() {
		changed = true
	}
	return changed
}

// passOnLeaders moves one leadership along a chain of brokers. Two brokers of one rack share no partition, so they need it.
func (l *leveler) passOnLeaders() bool {
	type link struct {
		from  *pile
		index int // in from.movable
	}
	piles, reached := map[*broker]*pile{}, map[*pile]link{}
	for _, x := range l.piles {
		piles[x.broker] = x
	}
	for _, heavy := range l.piles {
		if _, seen := reached[heavy]; seen { // a heavier one has found nothing from here
			continue
		}
		enough := heavy.load - max(1, l.mean*startPercent/100)
		if l.piles[len(l.piles)-1].load >= enough {
			return false
		}
		reached[heavy] = link{}
		for queue := []*pile{heavy}; len(queue) > 0; queue = queue[1:] {
			for i, p := range queue[0].movable {
				for _, b := range p.on[1:] {
					to := piles[b]
					if _, seen := reached[to]; seen {
						continue
					}
					if reached[to] = (link{queue[0], i}); to.load >= enough {
						queue = append(queue, to)
						continue
					}
					for ; to != heavy; to = reached[to].from {
						l.shift(reached[to].from, to, reached[to].index)
					}
					return true
				}
			}
		}
	}
	return false
}

// leveler moves weight from the brokers that have most to those that have least.
type leveler struct {
	piles   []*pile // the heaviest first
	mean    int64
	sample  int
	weight  func(*partition) int64
	allowed func(p *partition, from, to *broker) bool
	merit   func(p *partition, from, to *broker) float64
	move    func(p *partition, from, to *broker)
}

// pile is the weight on one serving broker.
type pile struct {
	broker    *broker
	load      int64
	movable   []*partition
	next      int    // where the next sample of movable begins
	refused   []bool // by broker.index: nothing of this pile can go there
	exhausted bool   // nothing of this pile can go anywhere
}

func (pl *planner) newLeveler(class int, holders func(*partition) []*broker, weight func(*partition) int64) *leveler {
	l, piles := &leveler{weight: weight, sample: pl.sampleSize()}, make([]pile, len(pl.brokers))
	for _, p := range pl.partitions {
		if p.class != class {
			continue
		}
		optional := p.optional()
		for _, b := range holders(p) {
			if piles[b.index].load += weight(p); optional {
				piles[b.index].movable = append(piles[b.index].movable, p)
			}
		}
	}
	random := rand.New(rand.NewPCG(1, 1)) // a sample must have many topics
	for _, b := range pl.serving {
		x := &piles[b.index]
		x.broker, x.refused = b, make([]bool, len(piles))
		random.Shuffle(len(x.movable), func(i, j int) { x.movable[i], x.movable[j] = x.movable[j], x.movable[i] })
		l.piles, l.mean = append(l.piles, x), l.mean+x.load
	}
	l.mean /= int64(max(1, len(l.piles)))
	slices.SortStableFunc(l.piles, heavierFirst)
	return l
}

func heavierFirst(a, b *pile) int { return cmp.Compare(b.load, a.load) }

// run reports whether it has moved something. Another run may then find more, because a run skips the pairs of brokers that had no move.
func (l *leveler) run() bool {
	if !l.step(startPercent) {
		return false
	}
	for _, x := range l.piles {
		x.exhausted = false
	}
	for l.step(stopPercent) {
	}
	return true
}

// step makes one move between the heaviest and the lightest brokers that allow one.
func (l *leveler) step(percent int64) bool {
	tolerance := max(1, l.mean*percent/100)
	for _, from := range l.piles {
		if from.exhausted {
			continue
		}
		for _, to := range slices.Backward(l.piles) {
			if from.load-to.load <= tolerance {
				break
			}
			if from.refused[to.broker.index] {
				continue
			}
			if i := l.choose(from, to); i >= 0 {
				l.shift(from, to, i)
				return true
			}
			from.refused[to.broker.index] = true
		}
		from.exhausted = true
	}
	return false
}

// choose returns the index of the best partition to move, or -1.
func (l *leveler) choose(from, to *pile) int {
	best, highest := -1, 0.0
	for seen := 0; seen < len(from.movable) && (best < 0 || seen < l.sample); seen++ {
		from.next = (from.next + 1) % len(from.movable)
		p := from.movable[from.next]
		weight := l.weight(p)
		if 3*weight > 2*(from.load-to.load) || !l.allowed(p, from.broker, to.broker) { // a heavier one would only turn the difference round
			continue
		}
		merit := l.merit(p, from.broker, to.broker)
		if weight <= min(from.load-l.mean, l.mean-to.load) { // no other move has to make up for it
			merit += 2
		}
		if best < 0 || merit > highest {
			best, highest = from.next, merit
		}
	}
	return best
}

func (l *leveler) shift(from, to *pile, i int) {
	p, last := from.movable[i], len(from.movable)-1
	l.move(p, from.broker, to.broker)
	from.movable[i], from.movable = from.movable[last], from.movable[:last]
	to.movable = append(to.movable, p)
	from.load, to.load = from.load-l.weight(p), to.load+l.weight(p)
	for i := 1; i < len(l.piles); i++ { // an insertion sort, because only two piles are out of order
		for j := i; j > 0 && l.piles[j].load > l.piles[j-1].load; j-- {
			l.piles[j], l.piles[j-1] = l.piles[j-1], l.piles[j]
		}
	}
}
