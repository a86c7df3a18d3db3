package nodes

import (
	"fmt"
	"hash/fnv"
	"math"
	"math/rand/v2"
	"strings"
)

// size names one number of a plan. A size that is a switch is 0 or 1.
type size string

const (
	partitions   size = "partitions" // of the widest topic; the other topics have a part of this number
	recordBytes  size = "record-bytes"
	clients      size = "clients"
	segmentBytes size = "segment-bytes"
	brokers      size = "brokers"
	logDirs      size = "log-dirs"
	split        size = "split"   // three more nodes are the controllers
	memory       size = "memory"  // the data is in memory, and can lose power
	flush        size = "flush"   // gregor.fsync.enable, which is on in production
	compact      size = "compact" // the topic of the transactions is compacted too
	useTLS       size = "tls"
	login        size = "login"        // SCRAM and ACLs
	steps        size = "steps"        // number of faults
	oldProtocol  size = "old-protocol" // transactions have version 1, so a producer keeps its epoch
	fileSystem   size = "file-system"  // that disks in memory imitate: 0 = ext4, 1 = APFS, 2 = NTFS
	// Virtual time needs the build tag synctests, and is then the default. The sizes after it count only in virtual time.
	virtual   size = "virtual"
	latency   size = "latency-us" // the most between two nodes, or a node and the clients
	laziness  size = "laziness"   // the factor for the pauses of the clients
	hold      size = "hold"       // the most seconds by which a long step is prolonged
	fast      size = "fast"       // gregor.failure.timeout.ms=2000: 1 = on the nodes with odd ids, as during a rolling restart; 2 = on all
	coldDisks size = "cold-disks" // records leave the page cache after a few seconds, and are slow to read
)

// ranges has the lowest and the highest value of each size. A draw is log-uniform, except for switches, brokers and steps.
var ranges = []struct {
	size
	min, max int
}{
	{partitions, 1, 5000}, {recordBytes, 1, 20_000_000}, {clients, 1, 1000}, {segmentBytes, 2048, 64 << 20},
	{brokers, 1, 6}, {logDirs, 1, 3}, {split, 0, 1}, {memory, 0, 1}, {flush, 0, 1}, {compact, 0, 1}, {useTLS, 0, 1}, {login, 0, 1},
	{steps, 2, 12}, {oldProtocol, 0, 1}, {virtual, 0, 1}, {latency, 50, 40_000}, {laziness, 12, 150}, {hold, 15, 500}, {fast, 0, 2},
	{coldDisks, 0, 1}, {fileSystem, 0, 2},
}

type sizes map[size]int

func (s sizes) on(name size) bool { return s[name] != 0 }

func (s sizes) String() string {
	var list []string
	for _, r := range ranges {
		if n, ok := s[r.size]; ok {
			list = append(list, fmt.Sprintf("%s=%d", r.size, n))
		}
	}
	return strings.Join(list, ",")
}

// random returns the random numbers of a seed for one purpose. Each purpose has its own sequence, so that a new size or
// workload does not change what old seeds draw for the others.
func random(seed uint64, purpose string) *rand.Rand {
	h := fnv.New64a()
	fmt.Fprint(h, seed, " ", purpose)
	return rand.New(rand.NewPCG(h.Sum64(), seed))
}

// logUniform returns a number from low to high whose logarithm is uniform.
func logUniform(rnd *rand.Rand, low, high int) int {
	if low == 0 {
		return rnd.IntN(high + 1)
	}
	return min(high, int(float64(low)*math.Pow(float64(high+1)/float64(low), rnd.Float64())))
}

func draw(rnd *rand.Rand, name size, low, high int) int {
	switch name {
	case brokers:
		return pick(rnd, 1, 2, 3, 3, 3, 4, 4, 5, 6)
	case fast: // an idle cluster costs more with it
		return pick(rnd, 0, 0, 0, 1, 2, 2)
	case fileSystem: // production has the first
		return pick(rnd, 0, 0, 0, 0, 0, 1, 2, 2)
	case steps:
		return low + rnd.IntN(high-low+1)
	case useTLS, login: // handshakes cost more than all else
		return rnd.IntN(5) / 4
	}
	return logUniform(rnd, low, high)
}

// drawSizes draws the sizes that are not forced, until they are affordable. Forced sizes may be too large for that.
func drawSizes(seed uint64, forced sizes, fewestBrokers int) (s sizes) {
	for attempt := range 1000 {
		s = sizes{}
		for _, r := range ranges {
			n, ok := forced[r.size]
			if !ok {
				n = draw(random(seed, fmt.Sprint(r.size, attempt)), r.size, r.min, r.max)
			}
			s[r.size] = n
		}
		if s.affordable() && s[brokers] >= fewestBrokers {
			break
		}
	}
	return s
}

// affordable reports whether a run with these sizes needs at most about 2 GiB, and a minute on two cores.
func (s sizes) affordable() bool {
	if s.on(virtual) { // a fault lasts ten times longer
		return s[partitions]*s[clients] <= 10*s[laziness] && s[partitions] <= s[laziness] && s[clients] <= 30 && s[recordBytes] <= 2<<20
	}
	return s[partitions]*s[clients] <= 100_000 && int64(s[partitions])*int64(s[recordBytes]) <= 4e9 && s[steps] <= 5
}

// part returns an n-th of a size, from 1 to most.
func (s sizes) part(name size, n, most int) int { return min((s[name]+n-1)/n, most) }

func pick[T any](rnd *rand.Rand, list ...T) T { return list[rnd.IntN(len(list))] }

// some returns at least one element of the list, in random order.
func some[T any](rnd *rand.Rand, list []T) (chosen []T) {
	for _, i := range rnd.Perm(len(list))[:1+rnd.IntN(len(list))] {
		chosen = append(chosen, list[i])
	}
	return chosen
}
