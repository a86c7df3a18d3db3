package replication

// startTime is the time in ms since 1970 at which a run begins.
const startTime = 1_700_000_000_000

// monotonic returns the simulated time, in ms since 1970. The controller uses this clock.
func (s *simulation) monotonic() int64 { return startTime + s.now }

// wall returns the time that the clients' clocks show, in ms since 1970. A test can set these clocks and
// those of the brokers forward or back.
func (s *simulation) wall() int64 { return s.monotonic() + s.clockShift }

// drift describes how a broker's clock differs from the simulated time.
type drift struct {
	rate   int64 // how many ms the clock gains in 1,000,000 ms
	offset int64 // ms by which the clock was ahead when the run began
}

const million = 1_000_000

// monotonic returns the time of the broker's monotonic clock, in ms.
func (n *node) monotonic() int64 { return n.s.monotonic() + n.s.now*n.drift.rate/million }

// wall returns the time that the broker's clock shows, in ms since 1970.
func (n *node) wall() int64 { return n.monotonic() + n.drift.offset + n.s.clockShift }

// simulated returns the simulated time in which the broker's clock advances by the given time. Both are in ms.
func (n *node) simulated(ms int64) int64 { return (ms*million + million/2) / (million + n.drift.rate) }

// driftClocks gives each broker a clock that is up to 1 % too fast or too slow, and up to 5 s ahead or behind.
func (s *simulation) driftClocks() {
	for _, n := range s.nodes {
		n.drift = drift{s.between(-million/100, million/100), s.between(-5000, 5000)}
		s.log("the clock of broker %d gains %d ms in 1000 s, and is ahead by %d ms", n.id, n.drift.rate/1000, n.drift.offset)
	}
	s.hit(ClockDrift)
}
