package replication

// loss is what a broker lacks when it returns from a blackout.
type loss int

const (
	nothing loss = iota
	unsyncedData
	wholeDisk
	// someUnsyncedData is a random half of the unsynced blocks, truncations, renames and removals.
	someUnsyncedData
)

// survival has the probability that an unsynced change survives, for each kind of power cut.
var survival = map[loss]float64{unsyncedData: 0, someUnsyncedData: 0.5}

// blackout ends all processes at the same moment, and starts them in a random order. Up to two brokers lose
// records, so every partition keeps a complete replica, but the controller cannot know which.
func (s *simulation) blackout() {
	if !s.allInSync() {
		return
	}
	s.hit(Blackout)
	for i, at := range s.rnd.Perm(len(s.nodes)) {
		n, lost := s.nodes[at], nothing
		if i < 2 {
			lost = loss(s.rnd.IntN(3))
		}
		n.crash(lost)
		s.after(s.between(10, 8000), n.boot)
	}
}

// crash ends the process of a broker, which then lacks the given data.
func (n *node) crash(lost loss) {
	n.s.log("broker %d crashes with loss %d", n.id, lost)
	n.lostTail = lost != nothing
	if survive, isPowerCut := survival[lost]; isPowerCut {
		disk := n.disk.CrashClone(survive, n.s.rnd)
		n.s.checker.keepsTruncations(n, disk)
		n.kill(disk)
		return
	}
	n.kill(nil)
	if lost == wholeDisk {
		n.dir[1]++
		n.format()
	}
}
