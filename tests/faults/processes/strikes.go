package main

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"time"
)

// strike is one use of a fault.
type strike struct {
	*cluster
	load   *traffic
	victim int // the index of the node
	other  int // the index of a broker that is not the victim
	random *rand.Rand
}

// between returns a random time from min to max milliseconds.
func (s *strike) between(min, max int) time.Duration {
	return time.Duration(min+s.random.IntN(max-min+1)) * time.Millisecond
}

// chooseFaults returns the faults that the flags select and the machine allows.
func (c *cluster) chooseFaults(only, skip *regexp.Regexp) (chosen []fault, err error) {
	for _, f := range faults {
		if only.MatchString(f.name) && !skip.MatchString(f.name) && (!f.isolated || c.network != nil) {
			chosen = append(chosen, f)
		}
	}
	if len(chosen) == 0 {
		return nil, fmt.Errorf("no fault can be used with -run %q and -skip %q", only, skip)
	}
	return chosen, nil
}

// drawRound returns the faults in random order, followed by their repetitions. So a short run has as many kinds as it can.
func drawRound(chosen []fault, random *rand.Rand) []fault {
	once := slices.Clone(chosen)
	var again []fault
	for _, f := range chosen {
		again = append(again, slices.Repeat([]fault{f}, f.again)...)
	}
	for _, part := range [][]fault{once, again} {
		random.Shuffle(len(part), func(i, j int) { part[i], part[j] = part[j], part[i] })
	}
	return append(once, again...)
}

// strikeUntil uses one round of faults after another until the deadline, and each fault at least once. It returns an
// error if the cluster or a client has not recovered. It is a violation if a fault exceeds its limit of pauses twice.
func (c *cluster) strikeUntil(deadline time.Time, chosen []fault, l *traffic) error {
	random := rand.New(rand.NewPCG(*seed, 0))
	var round []fault
	for used := 0; used < len(chosen) || time.Now().Before(deadline); used++ {
		if len(round) == 0 {
			round = drawRound(chosen, random)
		}
		f, own := round[0], random.Uint64()
		round = round[1:]
		tooLong, err := c.strike(f, l, own)
		if err == nil && tooLong != nil { // a busy machine may have been the cause, but hardly twice
			tooLong, err = c.strike(f, l, own)
		}
		if tooLong != nil {
			l.violate("long-pause: %s: %v", f.name, tooLong)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", f.name, err)
		}
	}
	return nil
}

// strike uses one fault, and waits until the cluster and all producers have recovered. The error tooLong says that the
// acknowledgements paused for longer than the fault allows.
func (c *cluster) strike(f fault, l *traffic, seed uint64) (tooLong, err error) {
	s := &strike{cluster: c, load: l, random: rand.New(rand.NewPCG(seed, 0))}
	if s.victim, err = f.victim(s); err != nil {
		return nil, err
	}
	s.other = (s.victim + 1 + s.random.IntN(brokers-1)) % brokers
	begin := time.Now()
	l.beginFault(fmt.Sprintf("%s of node %d at %s", f.name, s.victim+1, clock(begin)))
	if err = f.strike(s); err == nil {
		err = c.inSync()
	}
	if err == nil {
		err = l.goOn(healing)
	}
	pause, partition := l.longestPause(begin)
	fmt.Printf("%s %-24s node %d %5.1fs  longest pause: %v of %s, %s\n",
		clock(begin), f.name, s.victim+1, time.Since(begin).Seconds(), pause, partition, l.waitsInFault())
	if c.metrics != nil && f.maxPause > 0 && pause > f.maxPause {
		tooLong = fmt.Errorf("%s acknowledged no record for %v; the limit is %v", partition, pause, f.maxPause)
	}
	if err == nil {
		err = l.observe()
	}
	return tooLong, err
}

// clock returns a time as the logs of nodes and clients show it.
func clock(t time.Time) string { return t.Format("15:04:05.000") }

// observe does what is only possible while all nodes are connected: it looks up offsets, reads the keys, and changes
// settings and permissions.
func (l *traffic) observe() error {
	return errors.Join(l.lookUp(l.admin), l.readKeys(l.admin), l.metadata.ChangeSettings(), l.metadata.ChangeAccess())
}

// The following methods choose a victim.

func (s *strike) anyNode() (int, error)       { return s.random.IntN(len(s.servers)), nil }
func (s *strike) anyBroker() (int, error)     { return s.random.IntN(brokers), nil }
func (s *strike) anyLeader() (int, error)     { return s.leader(s.random.Int32N(partitions)) }
func (s *strike) theController() (int, error) { return s.activeController() }
