package nodes

import (
	"fmt"
	"strings"
	"testing"
)

func TestSeedsCoverAllSizesWorkloadsAndFaults(t *testing.T) {
	lowest, highest, used := sizes{}, sizes{}, map[string]bool{}
	for seed := uint64(1); seed <= 1500; seed++ {
		q := request{seed: seed, sizes: fmt.Sprint("virtual=", seed%2)}
		p, err := newPlan(q)
		if again, _ := newPlan(q); err != nil || p.String() != again.String() || !p.size.affordable() {
			t.Fatalf("%v\nand then %v\nerror: %v", p, again, err)
		}
		for name, n := range p.size {
			if seed == 1 {
				lowest[name] = n
			}
			lowest[name], highest[name] = min(lowest[name], n), max(highest[name], n)
		}
		for _, w := range p.loads {
			used[w.name] = true
		}
		for i, s := range p.steps {
			if used[s.name] = true; !s.fits(&p) || s.node == s.other && p.size[brokers] > 1 || s.last && i+1 < len(p.steps) {
				t.Fatalf("fault %d is impossible in %v", i+1, p)
			}
		}
	}
	for _, r := range ranges {
		if lowest[r.size] < r.min || lowest[r.size] > r.min*11/10 || highest[r.size] > r.max || highest[r.size] < (r.max*8+9)/10 {
			t.Errorf("%s was drawn from %d to %d, want about %d to %d", r.size, lowest[r.size], highest[r.size], r.min, r.max)
		}
	}
	drawable := len(faults)
	for _, w := range workloads {
		if w.chance > 0 { // the others run only by name
			drawable++
		}
	}
	if len(used) != drawable {
		t.Errorf("only these workloads and faults were drawn: %v", used)
	}
}

func TestFlagsForceThePlan(t *testing.T) {
	p, err := newPlan(request{7, "partitions=4000,clients=900", "share", "power-all,kill"})
	if err != nil || p.size[partitions] != 4000 || p.size[clients] != 900 || !p.size.on(flush) || len(p.loads) != 1 || len(p.steps) != 2 || p.steps[1].name != "kill" {
		t.Errorf("%v\nerror: %v", p, err)
	}
	for want, q := range map[string]request{
		"is no size":    {sizes: "brokers=0"},
		"use records, ": {workloads: "typo"},
		"needs flush=1": {sizes: "flush=0", faults: "power-all"},
	} {
		if _, err := newPlan(q); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: the error is %v, want %q", q, err, want)
		}
	}
}
