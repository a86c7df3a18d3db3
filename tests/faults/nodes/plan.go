package nodes

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorbroker/gregor/internal/bubble"
	"github.com/gregorbroker/gregor/node/cluster"
)

// inVirtualTime is true with the build tag synctests. Without it, the clock of a bubble stands still when a lock of franz-go or of a
// slow disk is awaited.
const inVirtualTime = bubble.ClockPassesLocks

// request is a seed, and the parts of its plan that are forced. They are lists with commas, as in the flags.
type request struct {
	seed                     uint64
	sizes, workloads, faults string
}

// args returns the flags that run the request.
func (q request) args() []string {
	args := []string{"-seed", fmt.Sprint(q.seed)}
	for _, f := range [][2]string{{"-sizes", q.sizes}, {"-workloads", q.workloads}, {"-faults", q.faults}} {
		if f[1] != "" {
			args = append(args, f[:]...)
		}
	}
	return args
}

// plan is everything that a seed decides.
type plan struct {
	request
	size  sizes
	loads []workload
	steps []step
}

// step is one fault with its targets. Each fault uses the targets that it needs.
type step struct {
	fault
	node, other int        // two different nodes
	broker      int        // a node that is a broker
	logDir      int        // of broker, as in cluster.Disk
	active      bool       // the active controller takes the place of node, and of broker if it is one
	long        bool       // the fault remains for a while after the cluster has got past it
	lossy       bool       // replies to clients are lost just before it
	lagging     bool       // the other brokers get the metadata late when it begins
	mistakes    []string   // of a disaster
	rnd         *rand.Rand // for all else that the fault draws
}

func (s step) disk() cluster.Disk { return cluster.Disk{Node: s.broker, LogDir: s.logDir} }

func (s step) String() string {
	return fmt.Sprintf("%s (node %d, other %d, broker %d, log dir %d, active controller %v, long %v, lossy %v, lagging %v)",
		s.name, s.node, s.other, s.broker, s.logDir, s.active, s.long, s.lossy, s.lagging)
}

func (p plan) String() string {
	var names []string
	for _, w := range p.loads {
		names = append(names, w.name)
	}
	text := fmt.Sprintf("seed %d\n  sizes: %v\n  workloads: %s\n", p.seed, p.size, strings.Join(names, ","))
	for i, s := range p.steps {
		text += fmt.Sprintf("  fault %d: %v\n", i+1, s)
	}
	text += "  replay: go test "
	if p.size.on(virtual) {
		text += "-tags synctests "
	}
	return text + "./tests/faults/nodes -v " + strings.Join(p.args(), " ")
}

// newPlan is a pure function of the request.
func newPlan(q request) (plan, error) {
	p := plan{request: q}
	forced, err := parseSizes(q.sizes)
	if err != nil {
		return p, err
	}
	if p.loads, err = named(workloads, q.workloads, func(w workload) string { return w.name }); err != nil {
		return p, err
	}
	chosen, err := named(faults, q.faults, func(f fault) string { return f.name })
	if err != nil {
		return p, err
	}
	if p.has(mirrorWorkload) {
		given := forced
		forced = maps.Clone(mirrorSizes)
		maps.Copy(forced, given)
	}
	if n, ok := forced[virtual]; n > 0 || !ok && inVirtualTime {
		forced[virtual], forced[memory] = 1, 1
	} else {
		forced[virtual] = 0
	}
	fewestBrokers := 1
	for _, f := range chosen {
		fewestBrokers = max(fewestBrokers, f.brokers)
		for name, n := range f.needs {
			if other, ok := forced[name]; ok && other != n {
				return p, fmt.Errorf("the fault %s needs %s=%d: leave out the size or the fault that contradicts it", f.name, name, n)
			}
			forced[name] = n
		}
	}
	if _, ok := forced[steps]; !ok && chosen != nil {
		forced[steps] = len(chosen)
	}
	p.size = drawSizes(q.seed, forced, fewestBrokers)
	if p.loads == nil {
		p.drawLoads(chosen)
	}
	if !p.hasStore() && slices.ContainsFunc(chosen, func(f fault) bool { return f.store }) {
		p.loads = slices.Insert(p.loads, 0, workload{name: tieredWorkload, start: startTiered})
	}
	p.drawSteps(chosen)
	return p, nil
}

// drawLoads draws the workloads. Most plans have few, because more seeds then run in the same time.
func (p *plan) drawLoads(chosen []fault) {
	share := 0.2 + 0.8*math.Pow(random(p.seed, "workloads").Float64(), 2)
	if p.size.on(virtual) {
		share = min(share, float64(p.size[laziness])/40)
	}
	for _, w := range workloads {
		excluded := slices.ContainsFunc(chosen, func(f fault) bool { return slices.Contains(f.without, w.name) })
		if w.chance == 1 || !excluded && random(p.seed, w.name).Float64() < w.chance*share {
			p.loads = append(p.loads, w)
		}
	}
}

func (p *plan) has(name string) bool {
	return slices.ContainsFunc(p.loads, func(w workload) bool { return w.name == name })
}

func (p *plan) hasStore() bool { return p.has(tieredWorkload) }

func (p *plan) replicas() int { return min(3, p.size[brokers]) }

// redundant reports whether the cluster works without any one node.
func (p *plan) redundant() bool { return p.size[brokers] >= 3 }

// drawSteps draws the targets of the chosen faults, in turn. Without any, it also draws the faults.
func (p *plan) drawSteps(chosen []fault) {
	var possible, endings []fault
	for _, f := range faults {
		if f.fits(p) && f.last {
			endings = append(endings, slices.Repeat([]fault{f}, max(f.weight, 1))...)
		} else if f.fits(p) {
			possible = append(possible, slices.Repeat([]fault{f}, max(f.weight, 1))...)
		}
	}
	nodes := p.size[brokers] + 3*p.size[split]
	for i := range p.size[steps] {
		rnd := random(p.seed, fmt.Sprint("step", i))
		s := step{fault: possible[rnd.IntN(len(possible))], node: 1 + rnd.IntN(nodes), broker: 1 + rnd.IntN(p.size[brokers]),
			logDir: rnd.IntN(p.size[logDirs] + 1), active: rnd.IntN(3) == 0}
		s.other = 1 + (s.node+rnd.IntN(max(nodes-1, 1)))%nodes
		s.long, s.lossy, s.rnd = rnd.IntN(2) == 0, rnd.IntN(4) == 0 && p.size.on(virtual), rnd
		s.lagging = random(p.seed, fmt.Sprint("lagging", i)).IntN(2) == 0 && p.size.on(virtual)
		if i+1 == p.size[steps] && endings != nil && rnd.IntN(2) == 0 {
			s.fault = endings[rnd.IntN(len(endings))]
		}
		if chosen != nil {
			s.fault = chosen[i%len(chosen)]
		}
		for range 1 + rnd.IntN(3) {
			s.mistakes = append(s.mistakes, pick(rnd, mistakes...))
		}
		if p.steps = append(p.steps, s); s.last {
			return
		}
	}
}

// named returns the entries of a table that a list with commas names.
func named[T any](table []T, list string, name func(T) string) (found []T, err error) {
	var names []string
	for _, entry := range table {
		names = append(names, name(entry))
	}
	for want := range strings.FieldsFuncSeq(list, isComma) {
		i := slices.Index(names, want)
		if i < 0 {
			return nil, fmt.Errorf("%q is unknown: use %s", want, strings.Join(names, ", "))
		}
		found = append(found, table[i])
	}
	return found, nil
}

func isComma(r rune) bool { return r == ',' }

func parseSizes(list string) (sizes, error) {
	s := sizes{}
next:
	for item := range strings.FieldsFuncSeq(list, isComma) {
		name, value, _ := strings.Cut(item, "=")
		n, err := strconv.Atoi(value)
		for _, r := range ranges {
			if r.size == size(name) && err == nil && (n >= r.min || r.size == steps) {
				s[size(name)] = n
				continue next
			}
		}
		return nil, fmt.Errorf("%q is no size: use name=number, with the names and lowest values of %v", item, ranges)
	}
	return s, nil
}
